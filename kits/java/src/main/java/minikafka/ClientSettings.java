package minikafka;

import java.util.Map;

/** What a client needs to get in. What the security protocol does not use is null. */
public final class ClientSettings {
  private final Json json;

  ClientSettings(Json json) { this.json = json; }

  /** A new map for the constructor of Apache Kafka's clients, with {@code bootstrap.servers} and all that security needs. */
  public Map<String, Object> properties() { return json.get("java").fields(Json::value); }
  public SecurityProtocol securityProtocol() { return SecurityProtocol.valueOf(json.get("securityProtocol").text()); }
  public String saslMechanism() { return json.get("saslMechanism").text(); }
  public String username() { return json.get("username").text(); }
  public String password() { return json.get("password").text(); }
  /** The certificate that the client must trust. */
  public String caPem() { return json.get("caPem").text(); }
  @Override public String toString() { return "ClientSettings[" + securityProtocol() + "]"; }
}
