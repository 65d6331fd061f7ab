package minikafka;

/** When {@link MiniKafka} resets the cluster. In every mode, a test's rules are deleted when it ends. */
public enum Reset {
  /** Each test starts with the data from application startup and from its own class's {@code @BeforeAll} methods. */
  EACH_TEST,
  /** Each class starts with the data from application startup. Its tests, including nested ones, see each other's changes. */
  EACH_CLASS,
  /** All classes with the same options, or with the same Spring context, see each other's changes. */
  NEVER
}
