{{/* Turns a map into the lines of a properties file. Line breaks and backslashes have the same escapes as in JSON. */}}
{{- define "minikafka.properties" }}
{{- range $key, $value := . }}
{{ $key }}={{ include "minikafka.text" $value | toRawJson | trimPrefix "\"" | trimSuffix "\"" | replace "\\\"" "\"" }}
{{- end }}
{{- end }}

{{/* All listeners use the same protocol, so that none is left open. */}}
{{- define "minikafka.protocol" -}}
{{ if .Values.scram.secretName }}SASL_{{ end }}{{ if .Values.tls.secretName }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end }}

{{/* Nodes authenticate with PLAIN, because SCRAM credentials are stored in the cluster that they are starting. */}}
{{- define "minikafka.login" -}}
org.apache.kafka.common.security.plain.PlainLoginModule required username="nodes" password="${env:NODES_PASSWORD}"
{{- end }}

{{/* The properties that nodes and Jobs share. These and the following ones are YAML maps. */}}
{{- define "minikafka.shared" }}
config.providers: env,dir
config.providers.env.class: org.apache.kafka.common.config.provider.EnvVarConfigProvider
config.providers.dir.class: org.apache.kafka.common.config.provider.DirectoryConfigProvider
{{- if .Values.tls.secretName }}
ssl.keystore.type: PEM
ssl.keystore.key: ${dir:/mnt/tls:tls.key}
ssl.keystore.certificate.chain: ${dir:/mnt/tls:tls.crt}
ssl.truststore.type: PEM
ssl.truststore.location: /mnt/tls/ca.crt
{{- end }}
{{- end }}

{{- define "minikafka.client" }}
{{- include "minikafka.shared" . }}
security.protocol: {{ include "minikafka.protocol" . }}
{{- $name := include "minikafka.name" . }}
{{- if .Values.dev.enabled }}
bootstrap.servers: {{ include "minikafka.service" . }}:9092
{{- else }}
bootstrap.servers: {{ range until (int .Values.brokers) }}{{ if . }},{{ end }}{{ $name }}-{{ . }}.{{ $.Release.Namespace }}.svc:9091{{ end }}
{{- end }}
{{- if .Values.scram.secretName }}
sasl.mechanism: PLAIN
sasl.jaas.config: {{ include "minikafka.login" . }};
{{- end }}
{{- end }}

{{/* Why nodes with TLS and without SCRAM have to stay anonymous to each other. Empty if they need not. */}}
{{- define "minikafka.anonymous" }}
{{- $config := .Values.config }}
{{- if and (get $config "authorizer.class.name") (regexMatch `(^|;)\s*User:ANONYMOUS\s*(;|$)` (get $config "super.users" | toString)) -}}
  super.users has User:ANONYMOUS. Replace it with the subject of their certificate
{{- else }}
  {{- /* Running nodes that are anonymous may have a certificate that the new ones would reject. */}}
  {{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "minikafka.name" .) | dig "spec" "template" "spec" "containers" list }}
  {{- if and $running (not (contains "listener.name.internal.ssl.client.auth=required" (toJson $running))) }}
    {{- $chain := lookup "v1" "Secret" .Release.Namespace .Values.tls.secretName | dig "data" "tls.crt" "" | b64dec }}
    {{- $certificate := regexFind "CERTIFICATE-----[^-]*" $chain | trimPrefix "CERTIFICATE-----" | nospace | b64dec }}
    {{- /* The object identifiers of serverAuth and clientAuth, in DER. */}}
    {{- $usage := "\x06\x08\x2b\x06\x01\x05\x05\x07\x03" }}
    {{- if and (contains (print $usage "\x01") $certificate) (not (contains (print $usage "\x02") $certificate)) -}}
      their certificate is only for servers. Reissue it with the usage `client auth`, and upgrade again
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The properties that `config` can override. */}}
{{- define "minikafka.defaults" }}
{{- $replicas := min 3 .Values.brokers }}
{{- range list "default" "offsets.topic" "transaction.state.log" "share.coordinator.state.topic" }}
{{ . }}.replication.factor: {{ $replicas }}
{{- end }}
{{- range list "min.insync.replicas" "transaction.state.log.min.isr" "share.coordinator.state.topic.min.isr" }}
{{ . }}: {{ max 1 (sub $replicas 1) }}
{{- end }}
log.dir.reserved.space: 5%
broker.rack: ${env:ZONE}
replica.selector.class: org.apache.kafka.common.replica.RackAwareReplicaSelector
{{- if .Values.tls.secretName }}
ssl.allow.dn.changes: true
{{- /* A node shows its certificate to any peer that asks, so this can be switched on one pod at a time. */}}
{{- if not (or .Values.scram.secretName (include "minikafka.anonymous" .)) }}
listener.name.internal.ssl.client.auth: required
{{- if not .Values.zookeeperConnect }}
listener.name.controller.ssl.client.auth: required
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The properties that the chart controls, and that are the same for all pods. */}}
{{- define "minikafka.fixed" }}
{{- $v := .Values }}
{{- $protocol := include "minikafka.protocol" . }}
{{- include "minikafka.shared" . }}
log.dirs: /var/lib/kafka/data/log
metrics.listener: http://:9644
listener.security.protocol.map: INTERNAL:{{ $protocol }},CLIENT:{{ $protocol }},CONTROLLER:{{ $protocol }},EXTERNAL:{{ $protocol }}
inter.broker.listener.name: INTERNAL

{{- if $v.zookeeperConnect }}
zookeeper.connect: {{ toJson $v.zookeeperConnect }}
{{- else }}
controller.listener.names: CONTROLLER
controller.quorum.voters: ${env:VOTERS}
{{- end }}

{{- if $v.zookeeper.caSecretName }}
zookeeper.ssl.client.enable: true
zookeeper.ssl.truststore.type: PEM
zookeeper.ssl.truststore.location: /mnt/zookeeper/ca.crt
{{- end }}
{{- if $v.zookeeper.certificateSecretName }}
zookeeper.ssl.keystore.type: PEM
zookeeper.ssl.keystore.key: ${dir:/mnt/zookeeper:tls.key}
zookeeper.ssl.keystore.certificate.chain: ${dir:/mnt/zookeeper:tls.crt}
{{- end }}
{{- if $v.zookeeper.loginSecretName }}
zookeeper.sasl.jaas.config: >-
  org.apache.zookeeper.server.auth.DigestLoginModule required
  username="${dir:/mnt/zookeeper:username}" password="${dir:/mnt/zookeeper:password}";
{{- end }}

{{- if $v.scram.secretName }}
sasl.enabled.mechanisms: PLAIN
sasl.mechanism.inter.broker.protocol: PLAIN
sasl.mechanism.controller.protocol: PLAIN
{{- range list "internal" "controller" }}
listener.name.{{ . }}.plain.sasl.jaas.config: {{ include "minikafka.login" . }} user_nodes="${env:NODES_PASSWORD}";
{{- end }}
{{- range list "client" "external" }}
listener.name.{{ . }}.sasl.enabled.mechanisms: SCRAM-SHA-256,SCRAM-SHA-512
listener.name.{{ . }}.scram-sha-256.sasl.jaas.config: org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.{{ . }}.scram-sha-512.sasl.jaas.config: org.apache.kafka.common.security.scram.ScramLoginModule required;
{{- end }}
{{- end }}
{{- end }}

{{/* The lines of server.properties that all pods have. */}}
{{- define "minikafka.server" }}
{{- $fixed := include "minikafka.fixed" . | fromYaml }}
{{- $all := merge (include "minikafka.defaults" . | fromYaml) $fixed }}
{{- range $key, $value := .Values.config }}
  {{- if or (hasKey $fixed $key) (has $key (list "broker.id" "node.id" "process.roles" "listeners" "advertised.listeners" "zookeeper.connect" "metadata.log.dir")) }}
    {{- fail (printf "config: %s is controlled by the chart" $key) }}
  {{- end }}
  {{- $_ := set $all $key $value }}
{{- end }}
{{- if and .Values.scram.secretName (get $all "authorizer.class.name") }}
  {{- $_ := set $all "super.users" (list "User:nodes" (get $all "super.users") | compact | join ";") }}
{{- end }}
{{- include "minikafka.properties" $all }}
{{- end }}

{{/*
The remaining lines, in which {index}, {id} and {port} stand for the pod's index, node id and NodePort.
Takes the root context with `set` and `isCombined` added.
*/}}
{{- define "minikafka.own" }}
{{- $v := .Values }}
{{- $host := printf "%s-{index}.%s.svc" .set.name .Release.Namespace }}
{{- if $v.zookeeperConnect }}
broker.id={id}
{{- else }}
node.id={id}
process.roles={{ .set.role }}{{ if .isCombined }},controller{{ end }}
{{- end }}
{{- if eq .set.role "broker" }}
listeners=INTERNAL://:9091,CLIENT://:9092{{ if .isCombined }},CONTROLLER://:9093{{ end }}{{ if $v.external.type }},EXTERNAL://:9094{{ end }}
advertised.listeners=INTERNAL://{{ $host }}:9091,CLIENT://{{ $host }}:9092
  {{- if .isCombined }},CONTROLLER://{{ $host }}:9093{{ end }}
  {{- if $v.external.type }},EXTERNAL://{{ $v.external.host | default "[${env:HOST_IP}]" }}:{{ eq $v.external.type "NodePort" | ternary "{port}" 9094 }}{{ end }}
{{- else }}
listeners=CONTROLLER://:9093
advertised.listeners=CONTROLLER://{{ $host }}:9093
{{- end }}
{{- end }}
