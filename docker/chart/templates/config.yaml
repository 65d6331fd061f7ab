{{- include "minikafka.complete" . }}
{{- $name := include "minikafka.name" . }}
{{- $service := include "minikafka.service" . }}
{{- $sets := include "minikafka.sets" . | fromYamlArray }}
{{- $topics := .Values.topics | default list | deepCopy }}
{{- range $topic := $topics }}
  {{- range $key, $value := .config }}{{ $_ := set $topic.config $key (include "minikafka.text" $value) }}{{ end }}
  {{- if $.Values.dev.enabled }}{{ $_ := unset $topic "replicas" }}{{ end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ quote $service }}
  labels: { {{ include "minikafka.labels" . }} }
data:
  brokers: "{{ if .Values.dev.enabled }}1{{ else }}{{ .Values.brokers }}{{ end }}"
  protocol: {{ include "minikafka.protocol" . }}
  topics.json: {{ toJson $topics | toJson }}
  client.properties: |
    {{- include "minikafka.properties" (include "minikafka.client" . | fromYaml) | replace "\n" "\n    " }}

{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-identity") }}
{{- $identity := dict }}
{{- if $sets }}
{{- $voters := list }}
{{- range until (int .Values.controllers.count) }}
  {{- $id := add . (last $sets).firstId }}
  {{- $voters = append $voters (printf "%d@%s-%d.%s.svc:9093" $id (last $sets).name . $.Release.Namespace) }}
{{- end }}
{{- $clusterId := .Values.clusterId | default (print (print .Release.Namespace "/" $name | sha256sum | trunc 21) "A") }}
{{- $identity = empty .Values.zookeeperConnect | ternary (dict "CLUSTER_ID" $clusterId "VOTERS" (join "," $voters)) (dict "MODE" "zookeeper") }}
---
# Other voters could form a second quorum. So this is immutable, and it outlives the release, as the volumes do.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-identity
  labels: { {{ include "minikafka.labels" . }} }
  annotations: {helm.sh/resource-policy: keep, minikafka/service: {{ quote $service }}}
immutable: true
data: {{ toJson $identity }}
{{- end }}
{{- if and $installed (ne (toJson $installed.data) (toJson $identity)) }}
  {{- fail (printf "controllers, clusterId and the mode cannot change. The ConfigMap %s-identity has %s" $name (toJson $installed.data)) }}
{{- end }}
