{{- include "minikafka.complete" . }}
{{- /* Mistakes that values.schema.json cannot explain. */}}
{{- $v := .Values }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,39}$" (include "minikafka.name" .)) }}
  {{- fail "the release name or fullnameOverride must start with a letter, and have at most 40 letters, digits and dashes" }}
{{- end }}
{{- if $v.dev.enabled }}
  {{- if or $v.tls.secretName $v.scram.secretName $v.external.type $v.zookeeperConnect }}
    {{- fail "dev.enabled cannot be combined with tls, scram, external or zookeeperConnect" }}
  {{- end }}
{{- else if $v.dev.controlApi }}
  {{- fail "dev.controlApi needs dev.enabled" }}
{{- else if and $v.zookeeperConnect (or $v.controllers.dedicated $v.clusterId) }}
  {{- fail "zookeeperConnect cannot be combined with controllers.dedicated or clusterId" }}
{{- else if and (lt (int $v.brokers) (int $v.controllers.count)) (not $v.controllers.dedicated) (not $v.zookeeperConnect) }}
  {{- fail "brokers must be at least controllers.count, because the first brokers are the controllers" }}
{{- end }}
{{- if and (values $v.zookeeper | compact) (not $v.zookeeperConnect) }}
  {{- fail "the values in zookeeper need zookeeperConnect" }}
{{- else if and $v.zookeeper.certificateSecretName (not $v.zookeeper.caSecretName) }}
  {{- fail "zookeeper.certificateSecretName needs zookeeper.caSecretName" }}
{{- end }}
{{- if and $v.networkPolicy.clients (not $v.networkPolicy.enabled) }}
  {{- fail "networkPolicy.clients needs networkPolicy.enabled" }}
{{- end }}
{{- if and (eq $v.external.type "LoadBalancer") (not (contains "{id}" $v.external.host)) }}
  {{- fail "external.host must name each broker's load balancer, as in kafka-{id}.example.com" }}
{{- end }}
{{- if and $v.external.type (not $v.scram.secretName) (not $v.external.allowUnauthenticated) }}
  {{- $clientAuth := get $v.config "listener.name.external.ssl.client.auth" | default (get $v.config "ssl.client.auth") }}
  {{- $hasCertificates := and $v.tls.secretName (eq (toString $clientAuth) "required") }}
  {{- $ranges := $v.external.loadBalancerSourceRanges }}
  {{- $hasRanges := and (eq $v.external.type "LoadBalancer") $ranges (not (regexMatch `/0\b` (join "," $ranges))) }}
  {{- if not (or $hasCertificates $hasRanges) }}
    {{- fail "anyone who reaches the external listener could read and delete all data. Set scram.secretName, or external.loadBalancerSourceRanges for a load balancer. If the network keeps others out, set external.allowUnauthenticated" }}
  {{- end }}
{{- end }}
{{- $protocol := lookup "v1" "ConfigMap" .Release.Namespace (include "minikafka.service" .) | dig "data" "protocol" "" }}
{{- if and $protocol (ne $protocol (include "minikafka.protocol" .)) }}
  {{- fail (printf "the running nodes use %s. To switch tls or scram on or off, uninstall and install again, which keeps the data" $protocol) }}
{{- end }}
{{- range list "storageClass" "defaultStorageClass" }}
  {{- if and $.Chart.IsRoot (get ($v.global | default dict) .) }}{{ fail (printf "global.%s has no effect. Set storage.className" .) }}{{ end }}
{{- end }}
{{- $claim := printf "data-%s-%d" (include "minikafka.name" .) (int $v.brokers) }}
{{- if and .Release.IsInstall (lookup "v1" "PersistentVolumeClaim" .Release.Namespace $claim) }}
  {{- fail (printf "an earlier installation had more brokers. Raise brokers, or delete the claim %s if it was drained" $claim) }}
{{- end }}
{{- $names := list }}
{{- range $v.topics }}
  {{- if has .name $names }}{{ fail (printf "topics: %s is listed twice" .name) }}{{ end }}
  {{- $names = append $names .name }}
  {{- if and (not $v.dev.enabled) (gt (int .replicas) (int $v.brokers)) }}
    {{- fail (printf "topics: %s has more replicas than there are brokers" .name) }}
  {{- end }}
{{- end }}
{{- range $key, $value := $v.config }}
  {{- $isSecret := regexMatch "(password|secret|(secret|master|keystore)\\.key)$" $key }}
  {{- $hasLogin := and (hasSuffix "jaas.config" $key) (regexMatch "(?i)password|secret|user_" (toString $value)) }}
  {{- if and (or $isSecret $hasLogin) (not (contains "${env:" (toString $value))) }}
    {{- fail (printf "config: %s is a secret. Load it into a variable with `env`, and refer to it as ${env:NAME}" $key) }}
  {{- end }}
{{- end }}
