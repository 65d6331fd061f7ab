package minikafka;

/** The cluster has refused a call, has not answered, or has not started. An unmet expectation is an {@link AssertionError} instead. */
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

  /** The HTTP status of the refusal, or 0 if there was no answer. */
  public int status() { return status; }
  /** What else the cluster has told, such as the records that were written before a failure. */
  public Json context() { return Json.parse(context); }
}
