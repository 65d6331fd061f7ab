#!/bin/bash
# The entry point of zookeeper.Dockerfile. It also plays the part of `zkServer.sh start-foreground`.
set -eu
config=$ZOO_CONF_DIR/zoo.cfg

properties() {
  cat <<END
admin.enableServer=$ZOO_ADMINSERVER_ENABLED
autopurge.purgeInterval=$ZOO_AUTOPURGE_PURGEINTERVAL
autopurge.snapRetainCount=$ZOO_AUTOPURGE_SNAPRETAINCOUNT
dataDir=$ZOO_DATA_DIR
dataLogDir=$ZOO_DATA_LOG_DIR
initLimit=$ZOO_INIT_LIMIT
maxClientCnxns=$ZOO_MAX_CLIENT_CNXNS
standaloneEnabled=$ZOO_STANDALONE_ENABLED
syncLimit=$ZOO_SYNC_LIMIT
tickTime=$ZOO_TICK_TIME
${ZOO_4LW_COMMANDS_WHITELIST:+4lw.commands.whitelist=$ZOO_4LW_COMMANDS_WHITELIST}
END
  tr ' ' '\n' <<<"${ZOO_SERVERS:-server.1=localhost:2888:3888;2181} ${ZOO_CFG_EXTRA:-}"
}

# As in the official image, existing files win over the variables.
[ -f "$config" ] || properties >"$config"
[ -f "$ZOO_DATA_DIR/myid" ] || echo "${ZOO_MY_ID:-1}" >"$ZOO_DATA_DIR/myid"
[ "$*" = 'zkServer.sh start-foreground' ] || exec "$@"

# Only the server gives up root.
as_user=()
if [ "$UID" = 0 ]; then
  chown -R zookeeper "$ZOO_DATA_DIR" "$ZOO_DATA_LOG_DIR" "$ZOO_LOG_DIR"
  as_user=(setpriv --reuid zookeeper --regid zookeeper --init-groups)
fi

jvms=(/usr/lib/jvm/*/bin/java)
exec "${as_user[@]}" "${jvms[0]}" -Xmx128m -XX:TieredStopAtLevel=1 \
  -cp /usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar org.apache.zookeeper.server.quorum.QuorumPeerMain "$config"
