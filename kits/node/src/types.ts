/** Milliseconds, or text such as `'250ms'` or `'8d'`. */
export type Duration = number | `${number}${'ms' | 's' | 'm' | 'h' | 'd'}`
/** An exact number, or a range. A number that keeps growing needs `atLeast`. */
export type Amount = number | { atLeast?: number; atMost?: number }
/** Text is sent as UTF-8, and `null` is Kafka's null. */
export type Bytes = string | Uint8Array | null
export type Configs = Record<string, string | number | boolean>
export type SecurityProtocol = 'PLAINTEXT' | 'SSL' | 'SASL_PLAINTEXT' | 'SASL_SSL'
export type NodeState = 'running' | 'frozen' | 'killed' | 'stopped' | 'starting' | 'failed'
/** `drop` is silence, and what waits arrives after `up`. `refuse` ends connections. */
export type LinkState = 'up' | 'drop' | 'refuse'

export interface Options {
  /** Three, or as many as the snapshot has. */
  brokers?: number
  /** 1, or 3 to let the controller's node die. */
  controllers?: number
  /** The brokers get them in turn. */
  racks?: string[]
  /** ZooKeeper mode, with a built-in server. */
  zookeeper?: boolean
  /** Keys of `server.properties`. */
  properties?: Configs
  /** Makes users and a certificate, which `Cluster.client` and `Cluster.kafkajs` have. */
  securityProtocol?: SecurityProtocol
  /** Offers only the API versions of this release of Apache Kafka. */
  apis?: '2.8' | '3.5' | '3.9'
  /** A file that `Cluster.saveSnapshot` wrote. */
  from?: string
}

/** How a client gets in. `java` and `librdkafka` have the same with the keys of those clients. */
export interface Settings {
  securityProtocol: SecurityProtocol
  saslMechanism?: string | null
  username?: string | null
  password?: string | null
  caPem?: string | null
  java: Record<string, string>
  librdkafka: Record<string, string>
}
export interface KafkaJsConfig { brokers: string[]; ssl?: { ca: string[] }; sasl?: { mechanism: 'plain'; username: string; password: string } }

/** Which requests are meant; all fields must hold. `*` ends a prefix. */
export interface When { topic?: string; partition?: number; group?: string; client?: string; node?: number }
export interface RequestFilter extends When { api?: string; error?: string; rule?: string; since?: number }
export interface RuleOptions extends When {
  /** So many matching requests pass first. */
  after?: number
  /** The rule fires at most so often. */
  times?: number
  /** At `arrival`, the default, nothing was done. At `answer` all was done, and the client has not heard of it. */
  at?: 'arrival' | 'answer'
  /** For the requests of other brokers, not those of clients. */
  between?: boolean
  /** A delayed or held request is served even if its client has left. */
  serveAbandoned?: boolean
  /** The test passes even if the rule never fires. */
  optional?: boolean
}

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
export interface PartitionInfo {
  partition: number; leader: number | null; leaderEpoch: number; replicas: number[]; isr: number[]; start: number | null; end: number | null
}
export interface TopicInfo { topic: string; id: string; partitions: PartitionInfo[]; configs: Record<string, string> }
export interface GroupInfo {
  group: string; state: string; coordinator: number; lag: number | null
  members: { member: string; client: string; host: string; instance?: string | null }[]
  offsets: { topic: string; partition: number; committed: number | null; end: number | null; lag: number | null }[]
}
export interface RequestInfo {
  seq: number; time: number; node: number; client: string; api: string; version: number
  state: 'waiting' | 'answered' | 'unanswered' | 'closed'
  topics: { topic: string; partitions: number[] }[]
  group?: string | null; error?: string | null; rule?: string | null; tookMs?: number | null
}
export interface EventInfo { seq: number; time: number; text: string }
/** What has gone in an advance of the clock. */
export interface Advanced {
  segmentsDeleted: number; partitionsCompacted: number; offsetsExpired: number; groupsDeleted: number
  transactionsAborted: number; producersExpired: number; transactionalIdsExpired: number; tokensExpired: number
}
