# Prometheus alert rules. Each cluster must have its own `job` label.
groups:
  - name: minikafka
    rules:
      - alert: KafkaNodeDown
        expr: up == 0 and on (job, instance) last_over_time(minikafka_build_info[1d])
        for: 2m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} cannot be scraped" }
      # The other rules need a running node. This one remembers a cluster for a day, and beyond that while it has targets.
      - alert: KafkaClusterDown
        expr: |
          (
            group by (job) (last_over_time(minikafka_build_info[1d]))
            or group by (job) (ALERTS{alertname="KafkaClusterDown"} and on (job) up)
          ) unless on (job) minikafka_build_info
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "No node of {{ $labels.job }} can be scraped" }
      - alert: KafkaNoActiveController
        expr: sum by (job) (kafka_controller_kafkacontroller_activecontrollercount) != 1
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.job }} has {{ $value }} active controllers instead of one" }
      - alert: KafkaOfflinePartitions
        expr: max by (job) (kafka_controller_kafkacontroller_offlinepartitionscount) > 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "{{ $value }} partitions of {{ $labels.job }} have no leader" }
      - alert: KafkaUnderMinIsr
        expr: sum by (job) (kafka_server_replicamanager_underminisrpartitioncount) > 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "{{ $value }} partitions of {{ $labels.job }} reject writes with acks=all" }
      - alert: KafkaUnderReplicated
        expr: sum by (job) (kafka_server_replicamanager_underreplicatedpartitions) > 0
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "{{ $value }} partitions of {{ $labels.job }} have replicas that are out of sync" }
      - alert: KafkaDiskNearlyFull
        expr: max_over_time(minikafka_log_dir_below_reserve[5m]) > 0
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.logDirectory }} on {{ $labels.instance }} rejects records until disk space is freed" }
      - alert: KafkaDamagedRecords
        expr: minikafka_damaged_replicas > 0
        for: 5m
        labels: { severity: critical }
        annotations: { summary: "{{ $value }} replicas on {{ $labels.instance }} have damaged records, and no intact copy is available" }
      # In its last 30 days and the last quarter of its life. Automatic renewal usually happens when a third is left.
      - alert: KafkaCertificateExpiring
        expr: minikafka_certificate_remaining_seconds < clamp_max(minikafka_certificate_lifetime_seconds / 4, 30 * 86400)
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.subject }} in the {{ $labels.store }} of {{ $labels.instance }} has {{ $value | humanizeDuration }} left" }
      - alert: KafkaCertificateExpired
        expr: minikafka_certificate_remaining_seconds{store="keystore"} < 0
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.subject }} has expired, so listener {{ $labels.listener }} of {{ $labels.instance }} gets no new connections" }
      # Choose the threshold for your traffic. A group that nobody uses any more matches until its offsets expire or are deleted.
      - alert: KafkaConsumerLag
        expr: |
          sum by (job, group, topic) (
            max by (job, topic, partition) (minikafka_partition_high_watermark)
            - on (job, topic, partition) group_right ()
            max by (job, group, topic, partition) (minikafka_group_committed_offset)
          ) > 10000
        for: 15m
        labels: { severity: warning }
        annotations: { summary: "Group {{ $labels.group }} is {{ $value }} records behind on {{ $labels.topic }}" }
