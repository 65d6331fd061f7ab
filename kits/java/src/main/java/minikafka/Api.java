package minikafka;

import java.util.Arrays;
import java.util.Locale;
import java.util.stream.Collectors;

/** The most commonly used Kafka APIs. For any other, pass its name to {@link Cluster#when(String)}. */
public enum Api {
  PRODUCE, FETCH, LIST_OFFSETS, METADATA, OFFSET_COMMIT, OFFSET_FETCH, FIND_COORDINATOR, JOIN_GROUP, HEARTBEAT, LEAVE_GROUP, SYNC_GROUP,
  CONSUMER_GROUP_HEARTBEAT, API_VERSIONS, CREATE_TOPICS, DELETE_TOPICS, CREATE_PARTITIONS, DESCRIBE_CONFIGS, INIT_PRODUCER_ID,
  ADD_PARTITIONS_TO_TXN, ADD_OFFSETS_TO_TXN, TXN_OFFSET_COMMIT, END_TXN;

  /** Kafka's name, such as "OffsetCommit". */
  @Override public String toString() {
    return Arrays.stream(name().split("_")).map(word -> word.charAt(0) + word.substring(1).toLowerCase(Locale.ROOT)).collect(Collectors.joining());
  }
}
