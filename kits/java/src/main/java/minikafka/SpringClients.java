package minikafka;

import org.springframework.context.ConfigurableApplicationContext;

/** Takes the producers, listeners and streams of a spring-kafka application through snapshots and resets. */
final class SpringClients implements Application {
  /** An application that produces all the time is never quiet. */
  private static final int RESETS_MAX = 3;
  private final SpringBeans beans = new SpringBeans();
  private final SpringProducers producers = new SpringProducers();
  private final SpringStreams streams = new SpringStreams(beans);
  private final SpringListeners listeners;

  private SpringClients(Cluster cluster) { listeners = new SpringListeners(beans, cluster); }

  static SpringClients of(Fixture fixture) {
    SpringClients clients = new SpringClients(fixture.cluster);
    fixture.setApplication(clients);
    return clients;
  }

  /** Adds a context of the application's hierarchy, before it starts. */
  void add(ConfigurableApplicationContext context) {
    beans.add(context);
    context.getBeanFactory().addBeanPostProcessor(producers);
    context.addApplicationListener(listeners::observe);
    SpringHeartbeat.install(context, listeners);
  }

  @Override public void awaitReady() {
    streams.awaitRunning();
    listeners.awaitReading();
  }

  @Override public boolean settle() {
    producers.flush();
    // Kafka Streams stays in its group when it stops. Without a reset, its next start would wait for the end of that session.
    boolean needsReset = streams.stop();
    listeners.awaitReading();
    listeners.awaitCommits();
    return needsReset;
  }

  @Override public void reset(Cluster cluster, String snapshot) {
    streams.stop();
    listeners.stopManuallyAssigned();
    // What the last test has left in a producer or a listener is written after the reset, and takes another one. A flush before
    // the first reset would hang on the last test's faults.
    int resets = 0;
    do {
      cluster.reset(snapshot);
      streams.cleanUp();
      producers.flush();
    } while (++resets < RESETS_MAX && !cluster.requests(RequestFilter.all().api(Api.PRODUCE)).isEmpty());
  }

  @Override public void stop() {
    listeners.stopAll();
    streams.stop();
  }
}
