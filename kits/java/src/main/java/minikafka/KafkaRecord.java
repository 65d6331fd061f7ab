package minikafka;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Instant;
import java.util.ArrayList;
import java.util.Base64;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** An immutable record: {@code KafkaRecord.of("12 EUR").withKey("7")}. Keys and values are bytes or null, and text is UTF-8. */
public final class KafkaRecord {
  private final Map<String, Object> fields;

  KafkaRecord(Map<String, Object> fields) { this.fields = fields; }

  public static KafkaRecord of(String value) { return of(encode(value)); }
  public static KafkaRecord of(byte[] value) { return new KafkaRecord(Json.with(Map.of(), "valueBase64", base64(value))); }
  /** A record without a value. */
  public static KafkaRecord tombstone(String key) { return of((byte[]) null).withKey(key); }

  public KafkaRecord withKey(String key) { return withKey(encode(key)); }
  public KafkaRecord withKey(byte[] key) { return with("key", null).with("keyBase64", base64(key)); }
  /** Sets the partition. By default, keys are partitioned as in the Java producer. */
  public KafkaRecord withPartition(int partition) { return with("partition", partition); }
  public KafkaRecord withTimestamp(Instant time) { return with("timestamp", time.toEpochMilli()); }
  public KafkaRecord withHeader(String key, String value) { return withHeader(key, encode(value)); }

  public KafkaRecord withHeader(String key, byte[] value) {
    List<Object> headers = new ArrayList<>(get("headers").items(Json::value));
    headers.add(Json.with(Map.of("key", key), "valueBase64", base64(value)));
    return with("headers", headers);
  }

  public byte[] key() { return bytes(new Json(fields), "key"); }
  public byte[] value() { return bytes(new Json(fields), "value"); }
  public String keyText() { return decode(key()); }
  public String valueText() { return decode(value()); }
  public List<Header> headers() { return get("headers").items(Header::new); }
  /** The partition, or -1 if none has been chosen. */
  public int partition() { return get("partition").optionalInt().orElse(-1); }
  /** The offset, or -1 if the record has not been written. */
  public long offset() { return get("offset").isNull() ? -1 : get("offset").asLong(); }
  /** The timestamp, or null if none was set and the record was not read from a topic. */
  public Instant timestamp() { return get("timestamp").isNull() ? null : Instant.ofEpochMilli(get("timestamp").asLong()); }
  @Override public String toString() { return Json.escape(keyText() + "=" + valueText()) + " at " + partition() + ":" + offset(); }

  /** What a POST takes. A record that was read has more. */
  Map<String, Object> fields() {
    Map<String, Object> written = new LinkedHashMap<>(fields);
    written.keySet().retainAll(Set.of("key", "keyBase64", "value", "valueBase64", "headers", "partition", "timestamp"));
    return written;
  }

  KafkaRecord at(Json place) { return withPartition(place.get("partition").asInt()).with("offset", place.get("offset").asLong()); }
  private KafkaRecord with(String field, Object value) { return new KafkaRecord(Json.with(fields, field, value)); }
  private Json get(String field) { return new Json(fields.get(field)); }
  private static byte[] encode(String text) { return text == null ? null : text.getBytes(UTF_8); }
  private static String decode(byte[] bytes) { return bytes == null ? null : new String(bytes, UTF_8); }
  private static String base64(byte[] bytes) { return bytes == null ? null : Base64.getEncoder().encodeToString(bytes); }

  private static byte[] bytes(Json owner, String field) {
    String base64 = owner.get(field + "Base64").text();
    return base64 == null ? encode(owner.get(field).text()) : Base64.getDecoder().decode(base64);
  }

  /** A record header. Several headers may have the same key. */
  public static final class Header {
    private final Json json;

    private Header(Json json) { this.json = json; }

    public String key() { return json.get("key").text(); }
    public byte[] value() { return bytes(json, "value"); }
    public String valueText() { return decode(value()); }
  }
}
