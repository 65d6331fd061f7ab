apiVersion: v2
name: minikafka
description: A Kafka cluster that needs no operator
version: 0.3.0
appVersion: "0.3.0"
kubeVersion: ">=1.27.0-0"
