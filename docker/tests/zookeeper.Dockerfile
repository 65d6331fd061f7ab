# Stands in for the official image zookeeper:3.9 where it cannot be pulled. The tests of persistence rely on it having the
# same directories, volumes, user and defaults: https://github.com/31z4/zookeeper-docker
FROM debian:bookworm-slim
ADD java.tar /

RUN useradd --uid 1000 --user-group zookeeper && install -d -o zookeeper -g zookeeper /conf /data /datalog /logs
VOLUME /data /datalog /logs
EXPOSE 2181 2888 3888 8080

ENV ZOO_CONF_DIR=/conf ZOO_DATA_DIR=/data ZOO_DATA_LOG_DIR=/datalog ZOO_LOG_DIR=/logs
ENV ZOO_TICK_TIME=2000 ZOO_INIT_LIMIT=5 ZOO_SYNC_LIMIT=2 ZOO_MAX_CLIENT_CNXNS=60
ENV ZOO_AUTOPURGE_PURGEINTERVAL=0 ZOO_AUTOPURGE_SNAPRETAINCOUNT=3 ZOO_STANDALONE_ENABLED=true ZOO_ADMINSERVER_ENABLED=true

COPY zookeeper.sh /docker-entrypoint.sh
ENTRYPOINT ["/docker-entrypoint.sh"]
CMD ["zkServer.sh", "start-foreground"]
