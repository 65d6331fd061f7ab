import { type ChildProcess, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { closeSync, fstatSync, openSync, readSync, unlinkSync } from 'node:fs'
import type { Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { MiniKafkaError, span } from './http'
import { printable } from './report'
import type { Options, Settings } from './types'

const VERSION = '0.3.0'
const PACKAGE = `minikafka-${process.platform}-${process.arch}`
const ADVICE = `Install the file ${PACKAGE}-${VERSION}.tgz, or set MINIKAFKA_BIN to minikafka ${VERSION}.`
const THREE_NODES = { brokers: 3, host: '127.0.0.1', properties: {} }
const SINGLE_NODE = { brokers: 1, host: 'localhost', properties: { 'offsets.topic.num.partitions': 1 } }

/** What the ready line and `GET /v1/cluster` have in common. */
export interface Ready { version?: string; bootstrap: string; schemaRegistryUrl?: string; client: Settings; admin: Settings }

/** Later releases keep the control API, so any version is accepted. */
export function checkVersion(what: string, { version }: Ready, advice = ''): void {
  if (!version) throw new MiniKafkaError(`${what} reports no version; this kit needs ${VERSION} or later. ${advice}`.trim())
}

function find(): string {
  if (process.env.MINIKAFKA_BIN) return process.env.MINIKAFKA_BIN
  try {
    return join(require.resolve(`${PACKAGE}/package.json`), '..', 'minikafka')
  } catch {
    return 'minikafka'
  }
}

function flags(options: Options): string[] {
  const {
    brokers, singleNode, host, port, firstBrokerId, controllers, racks, rackDelay, zookeeper, properties = {}, securityProtocol, saslMechanism, apis, from,
    apply, ...rest
  } = options
  if (Object.keys(rest).length > 0) throw new TypeError(`minikafka has no option ${Object.keys(rest).join(', ')}`)
  const defaults = singleNode ? SINGLE_NODE : THREE_NODES
  const values = {
    brokers: brokers ?? (from ? undefined : defaults.brokers),
    host: host ?? ('listeners' in properties ? undefined : defaults.host),
    port: port ?? 0,
    'first-broker-id': firstBrokerId, controllers, racks: racks?.join(','), 'security-protocol': securityProtocol, apis, from, apply,
    'sasl-mechanism': saslMechanism, 'rack-delay': rackDelay === undefined ? undefined : span(rackDelay),
  }
  return [
    ...'dev --ready-json --until-stdin-closes --steer loopback --metrics off'.split(' '),
    ...Object.entries(values).filter(([, value]) => value !== undefined).map(([flag, value]) => `--${flag}=${value}`),
    ...Object.entries({ ...defaults.properties, ...properties }).map(([key, value]) => `--override=${key}=${value}`),
    ...(zookeeper ? ['--zookeeper'] : []),
  ]
}

/** A process of `minikafka dev`. It lives until its standard input closes, so never longer than this process. */
export class Program {
  readonly #path = find()
  readonly #child: ChildProcess
  readonly #exit: Promise<number | string | Error>
  readonly #logFile: number
  #lastLog?: string[]

  constructor(options: Options) {
    const args = flags(options)
    // A pipe would fill up and stall the cluster while the test blocks its event loop.
    const path = join(tmpdir(), `minikafka-${randomUUID()}.log`)
    this.#logFile = openSync(path, 'ax+', 0o600)
    unlinkSync(path)
    const env = Object.fromEntries(Object.entries(process.env).filter(([key]) => !key.startsWith('KAFKA_')))
    try {
      // Detached, it survives a kill of the test's process group, and can delete its folder.
      this.#child = spawn(this.#path, args, { env, detached: true, stdio: ['pipe', 'pipe', this.#logFile] })
    } catch (error) {
      closeSync(this.#logFile)
      throw this.#cannotRun(error as Error)
    }
    this.#exit = new Promise((resolve) => this.#child.on('error', resolve).on('exit', (code, signal) => resolve(code ?? String(signal))))
  }

  /** Waits for the ready line. After a failure the process has ended. */
  async ready(): Promise<Ready> {
    // The timers here are the socket's own, which fake timers do not replace.
    const stdout = this.#child.stdout as Socket | null
    let text = ''
    let late = false
    await Promise.race([this.#exit, new Promise<void>((resolve) => {
      stdout?.setEncoding('utf8').on('data', (chunk: string) => (text += chunk).includes('\n') && resolve())
      stdout?.setTimeout(120_000, () => { late = true; resolve() })
    })])
    stdout?.setTimeout(0)
    let ready: Ready | undefined
    try {
      ready = JSON.parse(text.split('\n')[0]) as Ready
    } catch {
      // The exit and the log say more than the parser does.
    }
    if (ready?.version) {
      // A cluster that nobody stops must not keep the runner alive.
      for (const handle of [this.#child, stdout, this.#child.stdin as Socket]) handle?.unref()
      return ready
    }
    const exit = await this.stop()
    // In jest, the errors of Node are no instances of Error.
    if (typeof exit === 'object') throw this.#cannotRun(exit)
    if (ready) checkVersion(this.#path, ready, ADVICE)
    const log = this.log().map(printable).join('\n')
    const unknown = /(?:unexpected argument|unrecognized subcommand) '(.*?)'/.exec(log)
    if (unknown) throw new MiniKafkaError(`${this.#path} is too old for this kit: it does not support ${unknown[1]}. ${ADVICE}`)
    throw new MiniKafkaError(`${this.#path} ${late ? 'was not ready after 120 s' : `did not start (exit: ${exit})`}. Its log ends with:\n${log}`)
  }

  /** The last lines of the log. */
  log(): string[] {
    if (this.#lastLog) return this.#lastLog
    const buffer = Buffer.alloc(16_384)
    const length = readSync(this.#logFile, buffer, 0, buffer.length, Math.max(0, fstatSync(this.#logFile).size - buffer.length))
    return buffer.toString('utf8', 0, length).trimEnd().split('\n').slice(-20)
  }

  /** Ends the process, and gives its exit code, its signal, or why it never ran. */
  async stop(): Promise<number | string | Error> {
    const stdout = this.#child.stdout as Socket | null
    this.#child.ref()
    this.#child.stdin?.destroy()
    stdout?.setTimeout(30_000, () => this.#child.kill('SIGKILL'))
    const exit = await this.#exit
    stdout?.destroy()
    this.#lastLog = this.log()
    closeSync(this.#logFile)
    return exit
  }

  #cannotRun(error: NodeJS.ErrnoException): MiniKafkaError {
    return new MiniKafkaError(`The binary ${this.#path} ${error.code === 'ENOENT' ? 'was not found' : `cannot be run (${error.code})`}. ${ADVICE}`)
  }
}
