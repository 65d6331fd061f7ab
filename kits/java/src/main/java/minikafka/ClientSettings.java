package minikafka;

import java.util.Map;

/** A Kafka client's connection settings. Values that the security protocol does not use are null. */
public final class ClientSettings {
  private final Json json;

  ClientSettings(Json json) { this.json = json; }

  /** Returns a new configuration map for Apache Kafka's clients, with {@code bootstrap.servers} and any security properties. */
  public Map<String, Object> properties() { return json.get("java").fields(Json::value); }
  public SecurityProtocol securityProtocol() { return SecurityProtocol.valueOf(json.get("securityProtocol").text()); }
  public String saslMechanism() { return json.get("saslMechanism").text(); }
  public String username() { return json.get("username").text(); }
  public String password() { return json.get("password").text(); }
  /** The CA certificate to trust, in PEM format, if TLS is enabled. */
  public String caPem() { return json.get("caPem").text(); }
  @Override public String toString() { return "ClientSettings[" + securityProtocol() + "]"; }
}
