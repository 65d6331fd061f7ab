package minikafka;

/** Thrown if the cluster fails to start, does not respond, or rejects a call. A failed expectation throws {@link AssertionError} instead. */
public final class MiniKafkaException extends RuntimeException {
  private static final long serialVersionUID = 1;
  private final int status;
  private final String context;

  MiniKafkaException(String message, Throwable cause) {
    super(message, cause);
    status = 0;
    context = "null";
  }

  MiniKafkaException(String message) { this(message, (Throwable) null); }

  MiniKafkaException(int status, Json problem) {
    super((problem.get("field").isNull() ? "" : problem.get("field").text() + ": ") + Json.escape(String.valueOf(problem.get("detail").value())));
    this.status = status;
    context = problem.get("context").toString();
  }

  /** The HTTP status code, or 0 if there was no response. */
  public int status() { return status; }
  /** Additional error details, such as which records were written before the failure. */
  public Json context() { return Json.parse(context); }
}
