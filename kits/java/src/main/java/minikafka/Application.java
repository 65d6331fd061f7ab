package minikafka;

/** The clients that outlive a test, and so must take part in snapshots and resets. */
interface Application {
  /** Without Spring, the kit knows of no clients. */
  Application NONE = new Application() {};

  /** Starts what was stopped, and waits until no consumer can miss the next record. */
  default void awaitReady() {}
  /** Finishes the work in progress before a snapshot. Returns whether the clients need a reset to continue. */
  default boolean settle() { return false; }
  default void reset(Cluster cluster, String snapshot) { cluster.reset(snapshot); }
  /** Stops consuming, so that another application can use the cluster. */
  default void stop() {}
}
