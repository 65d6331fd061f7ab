package minikafka;

/** Kafka's {@code security.protocol}. The cluster generates the users and the certificate: see {@link Cluster#client()}. */
public enum SecurityProtocol { PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL }
