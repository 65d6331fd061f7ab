import { type Http, type MiniKafkaError, span } from './http'
import type { Duration, GroupInfo, LinkState, NodeInfo } from './types'

/** @internal */
export interface RuleView { id: string; when: object; then: object; hits: number }

/** A fault for requests. Unless it is optional, it fails its test if it never fires. */
export class Rule {
  readonly #http: Http
  #view: RuleView
  /** @internal The cluster has forgotten a rule that has gone, so it is never asked about one. */
  gone = false

  /** @internal */
  constructor(http: Http, view: RuleView) {
    this.#http = http
    this.#view = view
  }

  /** Such as `r1`. */
  get id(): string { return this.#view.id }

  /** How often it has fired. The count outlives a release and a reset. */
  hits(): Promise<number> { return this.#ask('GET') }

  /** Deletes the rule, and lets the requests that it holds go on. It may be repeated. */
  async release(): Promise<void> {
    await this.hits()
    await this.#ask('DELETE')
    this.gone = true
  }

  toString(): string {
    const { id, when, then, hits } = this.#view
    return `${id} when ${JSON.stringify(when)} then ${JSON.stringify(then)}, hits: ${hits}`
  }

  async #ask(method: 'GET' | 'DELETE'): Promise<number> {
    if (this.gone) return this.#view.hits
    const view = await this.#http.json<RuleView>(method, `rules/${this.id}`).catch((error: MiniKafkaError) => {
      if (error.status !== 404) throw error
    })
    // After a reset by somebody else, another rule may have this id.
    if (view && JSON.stringify({ ...view, hits: 0 }) === JSON.stringify({ ...this.#view, hits: 0 })) this.#view = view
    else this.gone = true
    return this.#view.hits
  }
}

/** A node of the cluster. When a call returns, its change is in force. */
export class Broker {
  readonly #http: Http
  readonly id: number

  /** @internal */
  constructor(http: Http, id: number) {
    this.#http = http
    this.id = id
  }

  info(): Promise<NodeInfo> { return this.#http.json('GET', `nodes/${this.id}`) }
  /** As kill -9. */
  kill(): Promise<void> { return this.#put('', { state: 'killed' }) }
  /** An orderly stop. */
  stop(): Promise<void> { return this.#put('', { state: 'stopped' }) }
  /** As SIGSTOP: connections stay, and nothing is answered. */
  freeze(): Promise<void> { return this.#put('', { state: 'frozen' }) }
  /** Runs it again after `kill`, `stop` or `freeze`. */
  start(): Promise<void> { return this.#put('', { state: 'running' }) }
  /** Drops all traffic with clients and with other nodes. */
  cutOff(): Promise<void> { return this.link({ clients: 'drop', nodes: 'drop' }) }
  /** Brings all of its links up. */
  reconnect(): Promise<void> { return this.link({ clients: 'up', nodes: 'up', to: {} }) }
  /** Changes the given links. `to` is what this node sends to the nodes with those ids. */
  link(links: { clients?: LinkState; nodes?: LinkState; to?: Record<number, LinkState> }): Promise<void> { return this.#put('/link', links) }
  /** Changes the given faults. Writes fail on a `full` disk, and reads too on a `failing` one. */
  async disk(faults: { latency?: Duration; full?: boolean; failing?: boolean }): Promise<void> {
    await this.#put('/disk', { ...faults, latency: faults.latency === undefined ? undefined : span(faults.latency) })
  }

  async #put(part: string, body: object): Promise<void> { await this.#http.json('PUT', `nodes/${this.id}${part}`, body) }
}

/** A consumer group. */
export class Group {
  readonly #http: Http
  readonly #path: string

  /** @internal */
  constructor(http: Http, id: string) {
    this.#http = http
    this.#path = `groups/${encodeURIComponent(id)}`
  }

  info(): Promise<GroupInfo> { return this.#http.json('GET', this.#path) }
  /** Other groups may move along. */
  async moveCoordinator(to: number): Promise<void> { await this.#http.json('PUT', this.#path, { coordinator: to }) }
  /** Ends the sessions of all members, or of those with this member id, client id or instance id. Gives their member ids. */
  async expire(member?: string): Promise<string[]> {
    return (await this.#http.json<{ expired: string[] }>('POST', `${this.#path}/expire`, { member })).expired
  }
}
