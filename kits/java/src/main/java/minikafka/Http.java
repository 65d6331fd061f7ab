package minikafka;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.net.URLEncoder;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.stream.Stream;

/** Sends calls to whichever node takes a connection. */
final class Http {
  /** How long an answer may take, on top of the time that the call is asked to wait. */
  private static final Duration PATIENCE = Duration.ofMinutes(2);
  private final List<String> urls;

  Http(List<String> urls) { this.urls = urls; }

  /** A name as a part of a path or of a query. */
  static String encode(Object name) { return URLEncoder.encode(name.toString(), UTF_8).replace("+", "%20"); }

  Json call(String method, String path, Object body) {
    Json fields = new Json(body instanceof Json ? ((Json) body).value() : body);
    return Json.parse(new String(send(method, path, body, path.equals("expect") ? waitOf(fields) : Duration.ZERO), UTF_8));
  }

  /** A time that the caller gave as text is not read here, so such a call gets a day. */
  private static Duration waitOf(Json expectation) {
    return Stream.of("within", "stays").map(field -> expectation.get(field).value()).filter(Objects::nonNull)
        .map(time -> time instanceof Duration ? (Duration) time : Duration.ofDays(1)).reduce(Duration.ZERO, Duration::plus);
  }

  byte[] send(String method, String path, Object body, Duration wait) {
    byte[] bytes = body != null || method.equals("POST") ? Json.write(body == null ? Map.of() : body).getBytes(UTF_8) : null;
    IOException refused = null;
    // The last open port closes when another node runs again, so one round may miss both.
    for (int attempt = 0; attempt < 2 * urls.size(); attempt++) {
      HttpURLConnection connection;
      try {
        connection = connect(method, urls.get(attempt % urls.size()) + "/v1/" + path, bytes, wait);
      } catch (IOException e) {
        refused = e;
        continue;
      }
      try {
        return exchange(connection, bytes);
      } catch (IOException | IllegalArgumentException e) {
        throw new MiniKafkaException(method + " " + connection.getURL() + " got no response from minikafka: " + e.getMessage(), e);
      } finally {
        connection.disconnect();
      }
    }
    throw new MiniKafkaException("Cannot connect to minikafka at " + String.join(", ", urls), refused);
  }

  private static HttpURLConnection connect(String method, String url, byte[] body, Duration wait) throws IOException {
    HttpURLConnection connection = (HttpURLConnection) URI.create(url).toURL().openConnection(Proxy.NO_PROXY);
    connection.setRequestMethod(method);
    connection.setInstanceFollowRedirects(false);
    connection.setConnectTimeout(10_000);
    connection.setReadTimeout((int) Math.min(Integer.MAX_VALUE, PATIENCE.plus(wait).toMillis()));
    // A kept connection may be one to a node that has been killed since.
    connection.setRequestProperty("Connection", "close");
    connection.setRequestProperty("Accept", "*/*");
    if (body != null) {
      connection.setRequestProperty("Content-Type", "application/json");
      connection.setDoOutput(true);
      // Without streaming, the JDK silently repeats a POST whose answer is lost.
      connection.setFixedLengthStreamingMode(body.length);
    }
    connection.connect();
    return connection;
  }

  private static byte[] exchange(HttpURLConnection connection, byte[] body) throws IOException {
    if (body != null) {
      try (OutputStream out = connection.getOutputStream()) { out.write(body); }
    }
    int status = connection.getResponseCode();
    try (InputStream in = status < 400 ? connection.getInputStream() : connection.getErrorStream()) {
      byte[] answer = in == null ? new byte[0] : in.readAllBytes();
      if (status != 200 && status != 201) throw new MiniKafkaException(status, Json.parse(new String(answer, UTF_8)));
      return answer;
    }
  }
}
