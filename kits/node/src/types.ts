/** A number of milliseconds, or a string such as `'250ms'` or `'8d'`. */
export type Duration = number | `${number}${'ms' | 's' | 'm' | 'h' | 'd'}`
/** An exact number or an inclusive range. Use `atLeast` for values that keep growing. */
export type Amount = number | { atLeast?: number; atMost?: number }
/** A key or value. Strings are sent as UTF-8, and `null` is sent as null rather than as empty. */
export type Bytes = string | Uint8Array | null
export type Configs = Record<string, string | number | boolean>
export type SecurityProtocol = 'PLAINTEXT' | 'SSL' | 'SASL_PLAINTEXT' | 'SASL_SSL'
export type NodeState = 'running' | 'frozen' | 'killed' | 'stopped' | 'starting' | 'failed'
/** The state of a network link. `drop` stalls traffic until the link is `up` again, and `refuse` closes connections. */
export type LinkState = 'up' | 'drop' | 'refuse'

export interface Options {
  /** The number of brokers. Defaults to three, or to the snapshot's broker count. */
  brokers?: number
  /** Uses the defaults of Testcontainers: one broker on `localhost`, and one partition of `__consumer_offsets`. Other options take precedence. */
  singleNode?: boolean
  /** The hostname or address that the brokers listen on and advertise. Defaults to 127.0.0.1. */
  host?: string
  /** A fixed port for the first broker. The other brokers use the following ports. Defaults to free ports. */
  port?: number
  /** The id of the first broker, 1 by default. The other brokers use the following ids. */
  firstBrokerId?: number
  /** How many brokers are also controllers: 1 (the default), or 3 to tolerate the loss of any one node. */
  controllers?: number
  /** The racks to assign to the brokers, round-robin. */
  racks?: string[]
  /** The one-way delay between any two of the `racks`, at most 500 ms. */
  rackDelay?: Duration
  /** Runs the cluster in ZooKeeper mode, with a built-in ZooKeeper server. */
  zookeeper?: boolean
  /** Broker properties, as in `server.properties`. */
  properties?: Configs
  /** Enables TLS, SASL or both. The generated credentials are in `Cluster.client` and `Cluster.kafkajs`. */
  securityProtocol?: SecurityProtocol
  /** Makes the generated users log in with "PLAIN", "SCRAM-SHA-256" or "SCRAM-SHA-512". The protocol defaults to SASL_SSL then. */
  saslMechanism?: 'PLAIN' | 'SCRAM-SHA-256' | 'SCRAM-SHA-512'
  /** Advertises only the API versions of an older Apache Kafka release, such as "2.8". */
  apis?: string
  /** Loads the initial data from a file written by `Cluster.saveSnapshot`. */
  from?: string
  /** Applies a YAML file with topics, schemas and records before the cluster is ready. A reset returns to that state. */
  apply?: string
}

/** A Kafka client's connection settings. `java` and `librdkafka` contain them as properties for those clients. */
export interface Settings {
  securityProtocol: SecurityProtocol
  saslMechanism?: string | null
  username?: string | null
  password?: string | null
  caPem?: string | null
  java: Record<string, string>
  librdkafka: Record<string, string>
}
/** A union of logins, like the type that kafkajs has for them. */
export type KafkaJsLogin<M = 'plain' | 'scram-sha-256' | 'scram-sha-512'> = M extends string ? { mechanism: M; username: string; password: string } : never
export interface KafkaJsConfig { brokers: string[]; ssl?: { ca: string[] }; sasl?: KafkaJsLogin }

/** Selects requests. Every field that is set must match, and a trailing `*` matches a prefix. */
export interface When { topic?: string; partition?: number; group?: string; client?: string; node?: number; transactionalId?: string }
export interface RequestFilter extends When { api?: string; error?: string; rule?: string; since?: number }
export interface RuleOptions extends When {
  /** Matches Produce requests that contain a record with this key. */
  key?: string
  /** The number of matching requests to let through before the rule starts firing. */
  after?: number
  /** The maximum number of times the rule fires. Unlimited by default. */
  times?: number
  /** When to inject the fault: before the request is processed (`arrival`, the default), or just before the response (`answer`). */
  at?: 'arrival' | 'answer'
  /** Matches inter-broker requests instead of client requests. */
  between?: boolean
  /** Processes a delayed or held request even if its client has disconnected. */
  serveAbandoned?: boolean
  /** Lets the test pass even if the rule never fires. */
  optional?: boolean
}

/** Where the cluster is more lenient than Apache Kafka. Both are true by default. */
export interface ClusterSettings {
  /** Treats an unresponsive broker as slow rather than dead. */
  waitForSlowNodes: boolean
  /** Gives the first Metadata response for an auto-created topic leaders instead of an error. */
  waitForAutoCreatedTopics: boolean
}

/** An offset for `Group.setOffsets`. Without `partition`, it applies to all partitions of the topic. */
export interface NewOffset { topic: string; partition?: number; offset: number | 'earliest' | 'latest' }
export interface NewRecord { key?: Bytes; value?: Bytes; headers?: { key: string; value: Bytes }[]; partition?: number; timestamp?: number }
export interface RecordPlace { partition: number; offset: number }
export interface KafkaRecord extends RecordPlace {
  timestamp: number
  key: Buffer | null
  value: Buffer | null
  headers: { key: string; value: Buffer | null }[]
}

export interface NodeInfo { id: number; state: NodeState; address: string | null; rack: string | null; failure?: string | null }
export interface ClusterInfo { mode: 'kraft' | 'zookeeper'; controller: number | null; nodes: NodeInfo[] }
/** A rack with its node ids and the client ids placed in it. Only the result of a change can have a `warning`. */
export interface RackInfo { name: string; nodes: number[]; link: LinkState; clients: string[]; warning?: string }
/** The network between two racks. `delay` is one-way, such as "20ms", and a rate of 0 is unlimited. */
export interface RackLink { between: [string, string]; delay: string; bytesPerSecond: number; warning?: string }
/** The bytes of record batches that the brokers in `from` have sent to readers in `to` since the last reset. `to` is null for consumers in no rack. */
export interface RackTraffic { reader: 'follower' | 'consumer'; from: string; to: string | null; bytes: number }
/** A partition that a consumer reads. `node` is the replica that it last read from, and `leader` is -1 if there is none. */
export interface ConsumedPartition { topic: string; partition: number; node: number; leader: number; bytes: number }
/** A consumer, by client id. `rack` is where it is, and `clientRack` is its `client.rack` setting. */
export interface RackConsumer { client: string; rack: string | null; clientRack: string | null; connected: boolean; partitions: ConsumedPartition[] }
/** `truncated` means that consumers were left out. */
export interface RacksInfo { racks: RackInfo[]; links: RackLink[]; traffic: RackTraffic[]; consumers: RackConsumer[]; truncated: boolean }
export interface PartitionInfo {
  partition: number; leader: number | null; leaderEpoch: number; replicas: number[]; isr: number[]; start: number | null; end: number | null
}
export interface TopicInfo { topic: string; id: string; partitions: PartitionInfo[]; configs: Record<string, string> }
/** A partition's `lag` is negative if its committed offset is beyond the end. The group's `lag` is then null. */
export interface GroupInfo {
  group: string; kind?: string; state: string; coordinator: number; lag: number | null
  members: { member: string; client: string; host: string; instance?: string | null; assignment?: Record<string, number[]> }[]
  offsets: { topic: string; partition: number; committed: number | null; end: number | null; lag: number | null }[]
}
export interface RequestInfo {
  seq: number; time: number; node: number; client: string; api: string; version: number
  state: 'waiting' | 'answered' | 'unanswered' | 'closed'
  /** `offsets` and `errors` are by partition, and `error` is the topic's first error. */
  topics: { topic: string; partitions: number[]; offsets?: Record<number, number>; error?: string; errors?: Record<number, string> }[]
  transactionalId?: string; group?: string | null; error?: string | null; rule?: string | null; tookMs?: number | null
}
export interface EventInfo { seq: number; time: number; text: string; group?: string; kind?: 'joined' | 'left' | 'rebalance' | 'offsets' | 'deleted' }
/** Counts of what was deleted, compacted or expired by advancing the clock. */
export interface Advanced {
  segmentsDeleted: number; partitionsCompacted: number; offsetsExpired: number; groupsDeleted: number
  transactionsAborted: number; producersExpired: number; transactionalIdsExpired: number; tokensExpired: number
}
