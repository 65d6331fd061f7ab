services:
  redpanda:
    image: minikafka   # was redpandadata/redpanda
    ports:
      - "127.0.0.1:19092:19092"
    environment:
      KAFKA_LISTENERS: INTERNAL://:9092,EXTERNAL://:19092                               # was --kafka-addr
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://redpanda:9092,EXTERNAL://localhost:19092   # was --advertise-kafka-addr
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
