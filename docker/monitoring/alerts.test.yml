# Run with: promtool test rules alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: only the cluster without any running node is down, for as long as it has targets
    interval: 1m
    input_series:
      # Both nodes stop after five minutes, and one returns after 25 hours.
      - { series: 'up{job="down",instance="1"}', values: 1x5 0x1499 1x10 }
      - { series: 'up{job="down",instance="2"}', values: 1x5 0x1510 }
      - { series: 'minikafka_build_info{job="down",instance="1",version="1"}', values: 1x5 stale _x1499 1x10 }
      - { series: 'minikafka_build_info{job="down",instance="2",version="1"}', values: 1x5 stale }
      # One node stops, and the other is upgraded.
      - { series: 'up{job="running",instance="1"}', values: 1x5 0x1510 }
      - { series: 'up{job="running",instance="2"}', values: 1x1516 }
      - { series: 'minikafka_build_info{job="running",instance="1",version="1"}', values: 1x5 stale }
      - { series: 'minikafka_build_info{job="running",instance="2",version="1"}', values: 1x5 stale }
      - { series: 'minikafka_build_info{job="running",instance="2",version="2"}', values: _x6 1x1510 }
      # Another program is down on the same host.
      - { series: 'up{job="other",instance="1"}', values: 0x1516 }
    alert_rule_test:
      - { alertname: KafkaClusterDown, eval_time: 5m }
      - alertname: KafkaClusterDown
        eval_time: 8m
        exp_alerts: &down
          - exp_labels: { job: down, severity: critical }
            exp_annotations: { summary: No node of down can be scraped }
      - { alertname: KafkaClusterDown, eval_time: 25h, exp_alerts: *down }
      - { alertname: KafkaClusterDown, eval_time: 25h10m }

  - name: a cluster whose targets have disappeared is down for a day
    interval: 1m
    input_series:
      - { series: 'up{job="down",instance="1"}', values: 1x5 stale }
      - { series: 'minikafka_build_info{job="down",instance="1"}', values: 1x5 stale }
    alert_rule_test:
      - { alertname: KafkaClusterDown, eval_time: 8m, exp_alerts: *down }
      - { alertname: KafkaClusterDown, eval_time: 24h, exp_alerts: *down }
      - { alertname: KafkaClusterDown, eval_time: 24h10m }

  - name: damage is an alert only if it is not repaired
    interval: 1m
    input_series:
      - { series: 'minikafka_damaged_replicas{instance="repaired"}', values: 0 1 0x10 }
      - { series: 'minikafka_damaged_replicas{instance="alone"}', values: 0 2x10 }
    alert_rule_test:
      - alertname: KafkaDamagedRecords
        eval_time: 7m
        exp_alerts:
          - exp_labels: { instance: alone, severity: critical }
            exp_annotations: { summary: "2 replicas on alone have damaged records, and no intact copy is available" }
