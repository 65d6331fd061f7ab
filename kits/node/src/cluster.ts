/// <reference lib="esnext.disposable" preserve="true" />
/// <reference types="node" preserve="true" />
import { AssertionError } from 'node:assert'
import { writeFile } from 'node:fs/promises'
import { inspect } from 'node:util'
import { logLateFailure, shortened } from './explore'
import { Broker, Group, Rack, Rule, type RuleView } from './handles'
import { type Http, type Method, millis, MiniKafkaError, query, span } from './http'
import type { Program, Ready } from './program'
import { read, write } from './records'
import { printable, report } from './report'
import { unshare } from './shared'
import type * as T from './types'

/** A condition for `Cluster.expect`: a subject and its expected values. `records` counts only committed records. */
export type Expectation =
  | {
    topic: string; partition?: number; records?: T.Amount; start?: T.Amount; end?: T.Amount; leader?: number; isr?: number[]; survivesRackLoss?: boolean
    lag?: never; committed?: never; reading?: never; readsOwnRack?: never
  }
  | {
    group: string; topic?: string; partition?: number; state?: string; members?: T.Amount; lag?: T.Amount; committed?: T.Amount; reading?: boolean
    readsOwnRack?: boolean; survivesRackLoss?: boolean
  }
  | { client: string; topic: string; partition?: number; readsOwnRack: boolean }
  | { node: number; state: T.NodeState }
  | { transaction: string; state: string }
  | { requests: T.RequestFilter; count: T.Amount }
  | { rule: Rule; hits: T.Amount }

const partitionPath = (topic: string, partition: number): string => `topics/${encodeURIComponent(topic)}/partitions/${partition}`

/** A running cluster, from `start`, `withCluster` or `attach`. When a call returns, its change has taken effect. */
export class Cluster implements AsyncDisposable {
  /** The value for `bootstrap.servers`. */
  readonly bootstrap: string
  /** The URL of the dashboard and control API, as accepted by `attach`. */
  readonly url: string
  /** @internal Whether a test's hook will call `finish`. */
  tied = false
  readonly #http: Http
  readonly #ready: Ready
  readonly #program?: Program
  readonly #rules: { rule: Rule; optional?: boolean }[] = []
  #unmet = false
  #exploredTest?: string
  #closed?: Promise<{ error?: unknown; report: string }>
  #finished = false

  /** @internal */
  constructor(http: Http, ready: Ready, program?: Program) {
    this.bootstrap = ready.bootstrap
    this.url = http.urls[0]
    this.#http = http
    this.#ready = ready
    this.#program = program
  }

  /** The value for `schema.registry.url`. */
  get schemaRegistryUrl(): string {
    // An attached cluster may be behind a port mapping, which only its URL is known to pass.
    return (this.#program && this.#ready.schemaRegistryUrl) ?? `${this.url.replace(/\/$/, '')}/schema-registry`
  }
  /** The connection settings for your application's Kafka clients. */
  get client(): T.Settings { return this.#discreet(this.#ready.client) }
  /** The connection settings for the super user. */
  get admin(): T.Settings { return this.#discreet(this.#ready.admin) }
  /** The `client` settings as a kafkajs configuration: `new Kafka({ ...kafka.kafkajs, clientId: 'billing' })`. */
  get kafkajs(): T.KafkaJsConfig {
    const { securityProtocol, saslMechanism, caPem, username, password } = this.#ready.client
    return this.#discreet({
      brokers: this.bootstrap.split(','),
      ...(securityProtocol.endsWith('SSL') && caPem ? { ssl: { ca: [caPem] } } : {}),
      ...(username && password ? { sasl: { mechanism: (saslMechanism ?? 'plain').toLowerCase(), username, password } as T.KafkaJsLogin } : {}),
    })
  }

  async info(): Promise<T.ClusterInfo> {
    const { mode, controller, nodes } = await this.call<T.ClusterInfo>('GET', 'cluster')
    return { mode, controller, nodes }
  }
  clusterSettings(): Promise<T.ClusterSettings> { return this.call('GET', 'settings') }
  /** Changes the given settings. `false` gives Apache Kafka's behavior. */
  async configure(settings: Partial<T.ClusterSettings>): Promise<void> { await this.call('PUT', 'settings', settings) }

  /** Creates the topic, or updates the given settings if it already exists. */
  topic(name: string, shape: { partitions?: number; replicas?: number; configs?: T.Configs } = {}): Promise<T.TopicInfo> {
    const configs = shape.configs && Object.fromEntries(Object.entries(shape.configs).map(([key, value]) => [key, String(value)]))
    return this.call('PUT', `topics/${encodeURIComponent(name)}`, { ...shape, configs })
  }
  async deleteTopic(name: string): Promise<void> { await this.call('DELETE', `topics/${encodeURIComponent(name)}`) }
  /** Rolls the active segments of a compacted topic, compacts it, and returns the number of removed records. */
  async compact(topic: string): Promise<number> {
    return (await this.call<{ recordsRemoved: number }>('POST', `topics/${encodeURIComponent(topic)}/compact`)).recordsRemoved
  }
  /** Produces records or plain values, up to 4 MiB of JSON. Keys are partitioned as in the Java producer. */
  produce(topic: string, records: readonly (T.Bytes | T.NewRecord)[]): Promise<T.RecordPlace[]> { return write(this.#http, topic, records) }
  /** Returns all records, oldest first, excluding aborted and open transactions. */
  records(topic: string, partition?: number): Promise<T.KafkaRecord[]> { return read(this.#http, topic, partition) }
  /** Like `records`, but returns only the values, as strings. */
  async values(topic: string, partition?: number): Promise<(string | null)[]> {
    return (await this.records(topic, partition)).map(({ value }) => value?.toString() ?? null)
  }

  /** Responds to requests of an API, such as "Produce", with a Kafka error, such as "NOT_ENOUGH_REPLICAS". */
  fail(api: string, { error, ...options }: T.RuleOptions & { error: string }): Promise<Rule> { return this.#rule(api, { error }, options) }
  /** Closes the connection instead of processing the request. */
  closeConnection(api: string, options: T.RuleOptions = {}): Promise<Rule> { return this.#rule(api, { close: true }, options) }
  /** Loses the response: processes the request, then closes the connection without responding. */
  loseResponse(api: string, options: Omit<T.RuleOptions, 'at'> = {}): Promise<Rule> { return this.closeConnection(api, { ...options, at: 'answer' }) }
  /** Blocks matching requests until the rule is released. */
  hold(api: string, options: T.RuleOptions = {}): Promise<Rule> { return this.#rule(api, { hold: true }, options) }
  /** Removes the member that sends a matching request, such as "OffsetCommit", from its group. */
  removeMember(api: string, options: T.RuleOptions = {}): Promise<Rule> { return this.#rule(api, { removeMember: true }, options) }
  /** Delays matching requests. Later requests on the same connection wait too. */
  async delay(api: string, by: T.Duration, options: T.RuleOptions = {}): Promise<Rule> { return this.#rule(api, { delay: span(by) }, options) }
  /** Throttles the client for this duration, as if it had exceeded a quota. */
  async throttle(api: string, by: T.Duration, options: T.RuleOptions = {}): Promise<Rule> { return this.#rule(api, { throttle: span(by) }, options) }
  /**
   * Adds a rule in the control API's JSON form, as `minikafka explore` prints it. Its topic need not exist yet. Once it has fired,
   * `expect` with `within` waits 15 seconds longer.
   */
  inject(rule: object): Promise<Rule> { return this.#add('test/rule', rule) }

  /**
   * Asserts that all conditions are true at the same time. Checks once, or waits up to `within`. With `stays`, the conditions must then
   * remain true for that long.
   *
   * @throws {AssertionError} with the actual values.
   */
  async expect(that: Expectation | readonly Expectation[], wait: T.Duration | { within?: T.Duration; stays?: T.Duration } = {}): Promise<void> {
    const { within = 0, stays = 0, ...rest } = typeof wait === 'object' ? wait : { within: wait }
    const subjects = [that].flat().map((it) => {
      // Other calls return null for a missing leader or offset, but here it counts as omitted.
      for (const [name, missing] of Object.entries({ leader: -1, committed: 0 })) {
        if (Reflect.get(it, name) === null) process.emitWarning(`minikafka: ${name}: null checks nothing. To expect none, use ${name}: ${missing}.`)
      }
      if (!('rule' in it)) return it
      if (it.rule.gone) throw new MiniKafkaError(`Rule ${it.rule.id} was deleted; call hits() for its final count`)
      return { ...it, rule: it.rule.id }
    })
    try {
      await this.#http.json('POST', 'expect', { ...rest, that: subjects, within: span(within), stays: span(stays) }, millis(within) + millis(stays))
    } catch (error) {
      if (!(error instanceof MiniKafkaError && error.context?.failed)) throw error
      this.#unmet = true
      throw new AssertionError({ message: printable(error.message.replace('POST /v1/expect: ', '')), stackStartFn: this.expect })
    }
  }
  /** Returns the matching entries of the request log, which keeps the latest 10,000 client requests. */
  async requests(filter: T.RequestFilter = {}): Promise<T.RequestInfo[]> {
    return (await this.call<{ requests: T.RequestInfo[] }>('GET', `requests?${query(filter)}`)).requests
  }
  /** Returns the recent events of the cluster, or of one group, oldest first. */
  async events(filter: { group?: string } = {}): Promise<T.EventInfo[]> {
    return (await this.call<{ events: T.EventInfo[] }>('GET', `events?${query(filter)}`)).events
  }

  node(id: number): Broker { return new Broker(this.#http, id) }
  /** Returns a handle for one of the racks in the `racks` option. */
  rack(name: string): Rack { return new Rack(this.#http, name) }
  /** Returns the racks, the links and traffic between them, and the replicas that each consumer reads from. */
  racks(): Promise<T.RacksInfo> { return this.call('GET', 'racks') }
  group(id: string): Group { return new Group(this.#http, id) }
  /** Returns the partition's current leader, replicas and offsets. */
  partition(topic: string, partition: number): Promise<T.PartitionInfo> { return this.call('GET', partitionPath(topic, partition)) }
  /** Returns the partition's current leader. */
  async leader(topic: string, partition: number): Promise<Broker> {
    const { leader } = await this.partition(topic, partition)
    if (leader == null) throw new MiniKafkaError(`${topic}-${partition} has no leader`)
    return this.node(leader)
  }
  async moveLeader(topic: string, partition: number, to: number): Promise<void> { await this.call('PUT', partitionPath(topic, partition), { leader: to }) }
  /** Makes a replica outside the ISR the leader. The records that it lacks are lost. */
  async electUncleanLeader(topic: string, partition: number, node: number): Promise<void> {
    await this.call('PUT', partitionPath(topic, partition), { leader: node, unclean: true })
  }
  /** Restricts the ISR to these nodes until `restoreIsr`. */
  async shrinkIsr(topic: string, partition: number, to: number[]): Promise<void> { await this.call('PUT', partitionPath(topic, partition), { isr: to }) }
  async restoreIsr(topic: string, partition: number): Promise<void> { await this.call('PUT', partitionPath(topic, partition), { isr: null }) }
  /** Fences a producer, and aborts its open transaction. */
  async fence(transactionalId: string): Promise<void> { await this.call('POST', 'producers/fence', { transactionalId }) }

  /**
   * Ages existing records, offsets and transactions. Heartbeats and timestamps are unaffected. With `expireProducers`, a running producer
   * whose transactional id expires gets Kafka's fatal error.
   */
  async advance(by: T.Duration, { expireProducers, ...rest }: { expireProducers?: boolean } = {}): Promise<T.Advanced> {
    return this.call('POST', 'clock/advance', { ...rest, by: span(by), ...(expireProducers && { producers: 'expire' }) })
  }
  /** Suspends or resumes the timeouts of group members, for example while you are at a breakpoint. */
  async holdSessions(held = true): Promise<void> { await this.call('PUT', 'clock', { sessions: held ? 'held' : 'running' }) }
  async zookeeperDown(): Promise<void> { await this.call('PUT', 'zookeeper', { state: 'down' }) }
  async zookeeperUp(): Promise<void> { await this.call('PUT', 'zookeeper', { state: 'up' }) }
  /** Expires a node's ZooKeeper session. */
  async zookeeperExpire(node: number): Promise<void> { await this.call('POST', 'zookeeper/expire', { node }) }

  /** Saves the cluster's data in memory, for use with `reset` and `saveSnapshot`. */
  async snapshot(name: string): Promise<void> { await this.call('POST', 'snapshots', { name }) }
  /** Writes an existing snapshot to a tar file that the `from` option can load. */
  async saveSnapshot(name: string, file: string): Promise<void> {
    await writeFile(file, await this.#http.bytes('GET', `snapshots/${encodeURIComponent(name)}.tar`))
  }
  /** Restores a snapshot or the initial state, starts all nodes, and clears all rules and faults. */
  async reset(to?: string): Promise<void> { await this.call('POST', 'reset', { to }) }

  /** Calls any route in `/v1/openapi.json`, such as `call('GET', 'nodes/2/disk')`. The timeout is two minutes plus `wait`. */
  async call<Answer = unknown>(method: Method, path: string, body?: unknown, wait: T.Duration = 0): Promise<Answer> {
    path = path.replace(/^\/(v1\/)?/, '')
    const resets = method === 'POST' && path === 'reset'
    // The cluster forgets the hits of the rules that it deletes.
    const rules = resets || (method === 'DELETE' && path.startsWith('rules')) ? [...this.#rules] : []
    for (const { rule } of rules) await rule.hits()
    const answer = await this.#http.json<Answer>(method, path, body, millis(wait))
    if (resets) for (const { rule } of rules) rule.gone = true
    return answer
  }

  /** Returns the failure report: the rules, recent events and requests, and the end of the server log. */
  async report(): Promise<string> {
    for (const { rule } of this.#rules) await rule.hits().catch(() => undefined)
    return this.#redact(await report(this.#http, this.#rules.map(({ rule }) => String(rule)), this.#program?.log()))
  }

  /**
   * Stops the cluster. For an attached cluster, only deletes the rules added through this handle. Calling it again has no effect.
   *
   * @throws {AssertionError} if a rule never fired. With `start(t)`, this failure is reported when the test ends instead.
   */
  async stop(): Promise<void> { await (this.tied ? this.#close(true) : this.finish()) }
  [Symbol.asyncDispose](): Promise<void> { return this.stop() }

  /** @internal Ties the cluster to a test, whose name only `minikafka explore` needs. */
  async tie(name: string | undefined): Promise<this> {
    this.tied = true
    this.#exploredTest = name
    await this.#tellExplore({})
    return this
  }

  async #tellExplore(result: object): Promise<void> {
    if (this.#exploredTest) await this.call('PUT', 'test', { name: this.#exploredTest, kit: 'node', ...result }).catch(console.error)
  }

  /** @internal Where the framework does not tell whether the test has failed, an unmet expectation is reason enough for the report. */
  async finish(failed?: boolean, print: (text: string) => void = console.error, message?: string): Promise<void> {
    const wanted = failed ?? this.#unmet
    if (failed && this.#closed && this.#exploredTest) logLateFailure(this.#exploredTest, message)
    const { error, report } = await this.#close(wanted, wanted, message)
    if (this.#finished) return
    this.#finished = true
    if (wanted || error) print(report)
    if (error && !failed) throw error
  }

  #close(withReport: boolean, failed = this.#unmet, message = ''): Promise<{ error?: unknown; report: string }> {
    return (this.#closed ??= (async () => {
      await this.#tellExplore({ passed: !failed, message: shortened(message) })
      if (this.#program) await unshare(this.url)
      let error = await this.#checkRules().catch((error: unknown) => error)
      const report = withReport || error ? await this.report() : ''
      if (!this.#program) for (const { rule } of this.#rules) await rule.release().catch((lost: unknown) => (error ??= lost))
      const exit = await this.#program?.stop()
      if (exit) error = new MiniKafkaError(`minikafka exited abnormally (exit: ${exit})`)
      return { error, report: exit && !report ? await this.report() : report }
    })())
  }

  async #checkRules(): Promise<void> {
    const idle: Rule[] = []
    for (const { rule, optional } of this.#rules) if (!optional && (await rule.hits()) === 0) idle.push(rule)
    if (idle.length > 0) throw new AssertionError({ message: `A rule never fired (set optional: true to allow this): ${idle.join('; ')}` })
  }

  async #rule(api: string, then: object, options: T.RuleOptions): Promise<Rule> {
    // The remaining fields go to the cluster as they are, which refuses a misspelt one.
    const { after, times, at, between, serveAbandoned, optional, ...when } = options
    return this.#add('rules', { when: { api, ...when }, then, after, times, at, between, serveAbandoned }, optional)
  }

  async #add(path: string, body: object, optional?: boolean): Promise<Rule> {
    const rule = new Rule(this.#http, await this.call<RuleView>('POST', path, body))
    this.#rules.push({ rule, optional })
    return rule
  }

  #redact(text: string): string {
    return [this.#ready.client, this.#ready.admin].reduce((rest, user) => (user?.password ? rest.replaceAll(user.password, '***') : rest), text)
  }

  /** A copy that `console.log` shows without passwords. */
  #discreet<S extends object>(settings: S): S {
    return Object.defineProperty({ ...settings }, inspect.custom, { value: () => this.#redact(inspect(settings)) })
  }
}
