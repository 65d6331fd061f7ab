/// <reference lib="esnext.disposable" preserve="true" />
/// <reference types="node" preserve="true" />
import { AssertionError } from 'node:assert'
import { writeFile } from 'node:fs/promises'
import { inspect } from 'node:util'
import { Broker, Group, Rule, type RuleView } from './handles'
import { type Http, type Method, millis, MiniKafkaError, query, span } from './http'
import type { Program, Ready } from './program'
import { read, write } from './records'
import { printable, report } from './report'
import type * as T from './types'

/** A subject, and what shall hold for it. `records` counts committed ones. */
export type Expectation =
  | { topic: string; partition?: number; records?: T.Amount; start?: T.Amount; end?: T.Amount; leader?: number; isr?: number[]; lag?: never; committed?: never }
  | { group: string; topic?: string; partition?: number; state?: string; members?: T.Amount; lag?: T.Amount; committed?: T.Amount }
  | { node: number; state: T.NodeState }
  | { transaction: string; state: string }
  | { requests: T.RequestFilter; count: T.Amount }
  | { rule: Rule; hits: T.Amount }

const partitionPath = (topic: string, partition: number): string => `topics/${encodeURIComponent(topic)}/partitions/${partition}`

/** A running cluster, from `start`, `withCluster` or `attach`. When a call returns, its change is in force. */
export class Cluster implements AsyncDisposable {
  /** The value for `bootstrap.servers`. */
  readonly bootstrap: string
  /** The dashboard, and the address for `attach`. */
  readonly url: string
  /** @internal Whether a test's hook will call `finish`. */
  tied = false
  readonly #http: Http
  readonly #ready: Ready
  readonly #program?: Program
  readonly #rules: { rule: Rule; optional?: boolean }[] = []
  #unmet = false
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

  /** The settings of an ordinary user. */
  get client(): T.Settings { return this.#discreet(this.#ready.client) }
  /** The settings of the superuser. */
  get admin(): T.Settings { return this.#discreet(this.#ready.admin) }
  /** `client` in the words of kafkajs: `new Kafka({ ...kafka.kafkajs, clientId: 'billing' })`. */
  get kafkajs(): T.KafkaJsConfig {
    const { securityProtocol, caPem, username, password } = this.#ready.client
    return this.#discreet({
      brokers: this.bootstrap.split(','),
      ...(securityProtocol.endsWith('SSL') && caPem ? { ssl: { ca: [caPem] } } : {}),
      ...(username && password ? { sasl: { mechanism: 'plain' as const, username, password } } : {}),
    })
  }

  async info(): Promise<T.ClusterInfo> {
    const { mode, controller, nodes } = await this.call<T.ClusterInfo>('GET', 'cluster')
    return { mode, controller, nodes }
  }

  /** Makes a topic, or changes what is given. */
  topic(name: string, shape: { partitions?: number; replicas?: number; configs?: T.Configs } = {}): Promise<T.TopicInfo> {
    const configs = shape.configs && Object.fromEntries(Object.entries(shape.configs).map(([key, value]) => [key, String(value)]))
    return this.call('PUT', `topics/${encodeURIComponent(name)}`, { ...shape, configs })
  }
  async deleteTopic(name: string): Promise<void> { await this.call('DELETE', `topics/${encodeURIComponent(name)}`) }
  /** Writes values or whole records, at most 4 MiB of JSON in one call. Keys go where Java's producer puts them. */
  produce(topic: string, records: readonly (T.Bytes | T.NewRecord)[]): Promise<T.RecordPlace[]> { return write(this.#http, topic, records) }
  /** All records, oldest first, without those of aborted and open transactions. */
  records(topic: string, partition?: number): Promise<T.KafkaRecord[]> { return read(this.#http, topic, partition) }
  /** The values of `records`, as text. */
  async values(topic: string, partition?: number): Promise<(string | null)[]> {
    return (await this.records(topic, partition)).map(({ value }) => value?.toString() ?? null)
  }

  /** Answers with an error, such as `NOT_ENOUGH_REPLICAS`. `api` is Kafka's name, such as `Produce`. */
  fail(api: string, { error, ...options }: T.RuleOptions & { error: string }): Promise<Rule> { return this.#rule(api, { error }, options) }
  /** Closes the connection instead of serving the request. */
  closeConnection(api: string, options: T.RuleOptions = {}): Promise<Rule> { return this.#rule(api, { close: true }, options) }
  /** Does the work, and closes the connection before the client hears of it. */
  loseResponse(api: string, options: Omit<T.RuleOptions, 'at'> = {}): Promise<Rule> { return this.closeConnection(api, { ...options, at: 'answer' }) }
  /** Makes requests wait until the rule is released. */
  hold(api: string, options: T.RuleOptions = {}): Promise<Rule> { return this.#rule(api, { hold: true }, options) }
  /** Makes requests wait, and those behind them on their connection. */
  async delay(api: string, by: T.Duration, options: T.RuleOptions = {}): Promise<Rule> { return this.#rule(api, { delay: span(by) }, options) }
  /** Answers with a throttle time, as a quota does. */
  async throttle(api: string, by: T.Duration, options: T.RuleOptions = {}): Promise<Rule> { return this.#rule(api, { throttle: span(by) }, options) }

  /**
   * Waits for at most `within` until all subjects hold together; without that, it looks once. They must then go on holding for `stays`.
   * @throws {AssertionError} with what was found.
   */
  async expect(that: Expectation | readonly Expectation[], wait: T.Duration | { within?: T.Duration; stays?: T.Duration } = {}): Promise<void> {
    const { within = 0, stays = 0, ...rest } = typeof wait === 'object' ? wait : { within: wait }
    const subjects = [that].flat().map((it) => {
      if (!('rule' in it)) return it
      if (it.rule.gone) throw new MiniKafkaError(`Rule ${it.rule.id} was deleted; its hits() has the last count`)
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
  /** The journal: the newest 10,000 requests of clients. */
  async requests(filter: T.RequestFilter = {}): Promise<T.RequestInfo[]> {
    return (await this.call<{ requests: T.RequestInfo[] }>('GET', `requests?${query(filter)}`)).requests
  }
  /** What has happened in the cluster. */
  async events(): Promise<T.EventInfo[]> { return (await this.call<{ events: T.EventInfo[] }>('GET', 'events')).events }

  node(id: number): Broker { return new Broker(this.#http, id) }
  group(id: string): Group { return new Group(this.#http, id) }
  /** The node that leads a partition now. */
  async leader(topic: string, partition: number): Promise<Broker> {
    const { leader } = await this.call<T.PartitionInfo>('GET', partitionPath(topic, partition))
    if (leader == null) throw new MiniKafkaError(`${topic}-${partition} has no leader`)
    return this.node(leader)
  }
  async moveLeader(topic: string, partition: number, to: number): Promise<void> { await this.call('PUT', partitionPath(topic, partition), { leader: to }) }
  /** Keeps all other replicas out of the ISR until `restoreIsr`. */
  async shrinkIsr(topic: string, partition: number, to: number[]): Promise<void> { await this.call('PUT', partitionPath(topic, partition), { isr: to }) }
  async restoreIsr(topic: string, partition: number): Promise<void> { await this.call('PUT', partitionPath(topic, partition), { isr: null }) }
  /** Fences a producer, and aborts its open transaction. */
  async fence(transactionalId: string): Promise<void> { await this.call('POST', 'producers/fence', { transactionalId }) }

  /** Makes everything that exists older. Heartbeats and timestamps do not change. */
  async advance(by: T.Duration): Promise<T.Advanced> { return this.call('POST', 'clock/advance', { by: span(by) }) }
  /** For a breakpoint: while sessions are held, no member of a group times out. */
  async holdSessions(held = true): Promise<void> { await this.call('PUT', 'clock', { sessions: held ? 'held' : 'running' }) }
  async zookeeperDown(): Promise<void> { await this.call('PUT', 'zookeeper', { state: 'down' }) }
  async zookeeperUp(): Promise<void> { await this.call('PUT', 'zookeeper', { state: 'up' }) }
  /** Ends a node's ZooKeeper session. */
  async zookeeperExpire(node: number): Promise<void> { await this.call('POST', 'zookeeper/expire', { node }) }

  /** Keeps the present state in memory, for `reset` and `saveSnapshot`. */
  async snapshot(name: string): Promise<void> { await this.call('POST', 'snapshots', { name }) }
  /** Writes a snapshot that was taken to a file, for the option `from`. */
  async saveSnapshot(name: string, file: string): Promise<void> {
    await writeFile(file, await this.#http.bytes('GET', `snapshots/${encodeURIComponent(name)}.tar`))
  }
  /** Goes back to a snapshot, or to the start. All rules and faults end. */
  async reset(to?: string): Promise<void> { await this.call('POST', 'reset', { to }) }

  /** Calls any route of `/v1/openapi.json`, such as `call('GET', 'nodes/2/disk')`. It waits for two minutes and `wait`. */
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

  /** What a failed test prints: the rules, the last events and requests, and the end of the log. */
  async report(): Promise<string> {
    for (const { rule } of this.#rules) await rule.hits().catch(() => undefined)
    return this.#redact(await report(this.#http, this.#rules.map(({ rule }) => String(rule)), this.#program?.log()))
  }

  /**
   * Ends the cluster; of an attached one, only the rules that were added here. It may be repeated.
   * @throws {AssertionError} if a rule never fired. After `start(t)` that waits for the end of the test.
   */
  async stop(): Promise<void> { await (this.tied ? this.#close(true) : this.finish()) }
  [Symbol.asyncDispose](): Promise<void> { return this.stop() }

  /** @internal Where the framework does not tell whether the test has failed, an unmet expectation is reason enough for the report. */
  async finish(failed?: boolean, print: (text: string) => void = console.error): Promise<void> {
    const wanted = failed ?? this.#unmet
    const { error, report } = await this.#close(wanted)
    if (this.#finished) return
    this.#finished = true
    if (wanted || error) print(report)
    if (error && !failed) throw error
  }

  #close(withReport: boolean): Promise<{ error?: unknown; report: string }> {
    return (this.#closed ??= (async () => {
      let error = await this.#checkRules().catch((error: unknown) => error)
      const report = withReport || error ? await this.report() : ''
      if (!this.#program) for (const { rule } of this.#rules) await rule.release().catch((lost: unknown) => (error ??= lost))
      const exit = await this.#program?.stop()
      if (exit) error = new MiniKafkaError(`minikafka did not end in order (exit: ${exit})`)
      return { error, report: exit && !report ? await this.report() : report }
    })())
  }

  async #checkRules(): Promise<void> {
    const idle: Rule[] = []
    for (const { rule, optional } of this.#rules) if (!optional && (await rule.hits()) === 0) idle.push(rule)
    if (idle.length > 0) throw new AssertionError({ message: `A rule never fired (if it need not, give it optional: true): ${idle.join('; ')}` })
  }

  async #rule(api: string, then: object, options: T.RuleOptions): Promise<Rule> {
    // The remaining fields go to the cluster as they are, which refuses a misspelt one.
    const { after, times, at, between, serveAbandoned, optional, ...when } = options
    const view = await this.call<RuleView>('POST', 'rules', { when: { api, ...when }, then, after, times, at, between, serveAbandoned })
    const rule = new Rule(this.#http, view)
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
