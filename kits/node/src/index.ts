import { Cluster } from './cluster'
import { currentTestName, failureMessage, testName } from './explore'
import { Http, MiniKafkaError } from './http'
import { checkVersion, Program, type Ready } from './program'
import { share } from './shared'
import type { Options } from './types'

export { Cluster, type Expectation } from './cluster'
export { Broker, Group, Rack, Rule } from './handles'
export { type Method, MiniKafkaError } from './http'
export type * from './types'

/** The parts of a node:test context that the kit uses. */
export interface NodeTestContext { after(hook: () => unknown, options?: object): void; diagnostic(message: string): void; readonly passed?: boolean }
/** The parts of a vitest context that the kit uses. */
export interface VitestContext { onTestFinished(hook: () => Promise<void>, timeout?: number): void; readonly task: { result?: { state: string } } }
export type TestContext = NodeTestContext | VitestContext

const urls = ({ bootstrap }: Ready): string[] => bootstrap.split(',').map((address) => `http://${address}`)
const isTest = (it: object): it is TestContext => 'after' in it || 'onTestFinished' in it

/**
 * Starts a cluster for a node:test or vitest test. It stops after the test's own hooks. A failed test prints the report, and a rule
 * that never fired fails the test. With `MINIKAFKA_URL`, it attaches to that cluster and resets it.
 * @example test('orders', async (t) => { const kafka = await start(t) })
 */
export function start(t: TestContext, options?: Options): Promise<Cluster>
/** Starts a cluster that runs until `stop()`, the end of an `await using` scope, or process exit. */
export function start(...options: [] | [options: Options]): Promise<Cluster>
export async function start(...args: [(TestContext | Options)?, Options?]): Promise<Cluster> {
  // Without its test, a cluster would check no rule.
  if (args.length > 0 && !args[0]) throw new TypeError(`start() got ${args[0]} instead of a test context or options. vitest's test.each passes no context: use test.for, or withCluster()`)
  const [first = {}, options = {}] = args
  if (typeof first === 'function' && !isTest(first)) throw new TypeError('start() takes the context of node:test or vitest. In jest, use withCluster()')
  if (!isTest(first)) {
    const kafka = await open({ ...first, ...options })
    await share(kafka.url)
    return kafka
  }
  // The hook is set before the wait, so that a test that times out during the start still ends its cluster.
  const opened = open(options).then((kafka) => kafka.tie(testName(first)))
  const finish = (failed?: boolean, print?: (text: string) => void): Promise<void> => opened.then((kafka) => kafka.finish(failed, print, failureMessage(first)), () => undefined)
  if ('onTestFinished' in first) {
    // vitest's 10 s for a hook are less than the 30 s that the program has for its end.
    first.onTestFinished(() => {
      const state = first.task.result?.state
      return state === 'skip' ? finish(true, () => undefined) : finish(state === 'fail')
    }, 180_000)
  } else {
    const print = (text: string): void => text.split('\n').forEach((line) => first.diagnostic(line))
    afterAllHooks(first, (threw) => finish(threw ?? (first.passed === undefined ? undefined : !first.passed), print))
  }
  return opened
}

/**
 * node:test runs hooks in the order of their registration, and none after one that throws. An application must stop while its cluster
 * still runs, and also if a rule fails the test. So each later `t.after` moves this hook behind itself, and calls it if it throws.
 */
function afterAllHooks(t: NodeTestContext, hook: (threw?: true) => Promise<void>): void {
  const after = t.after.bind(t)
  let newest = 0
  const append = (): void => {
    const mine = ++newest
    after(() => (mine === newest ? hook() : undefined))
  }
  t.after = (theirs, options) => {
    // A hook with two parameters ends by a callback.
    after(theirs.length > 1 ? theirs : async function (this: unknown, ...args) {
      try {
        await theirs.apply(this, args)
      } catch (error) {
        await hook(true)
        throw error
      }
    }, options)
    append()
  }
  append()
}

/**
 * Runs `body` with a cluster, then cleans up like `start(t)`. Works in any runner, including jest, which has no test context.
 * @example test('orders', () => withCluster(async (kafka) => { await kafka.topic('orders') }))
 */
export async function withCluster<Result>(body: (kafka: Cluster) => Result | Promise<Result>, options: Options = {}): Promise<Result> {
  // After a wait, the runner's current test may be another one.
  const name = currentTestName(body)
  const kafka = await (await open(options)).tie(await name)
  let failure: string | undefined
  try {
    return await body(kafka)
  } catch (error) {
    failure = failureMessage({ error })
    throw error
  } finally {
    await kafka.finish(failure !== undefined, undefined, failure)
  }
}

/**
 * Attaches to a running cluster, such as `http://127.0.0.1:9092`, without resetting it. `stop()` only deletes the rules added through this
 * handle.
 */
export async function attach(url: string): Promise<Cluster> {
  if (!url.startsWith('http://')) throw new TypeError("The cluster URL must have the form http://HOST:PORT")
  const http = new Http([new URL(url).origin])
  const ready = await http.json<Ready>('GET', 'cluster')
  checkVersion(`The cluster at ${http.urls[0]}`, ready)
  http.urls = [...new Set([...http.urls, ...urls(ready)])]
  return new Cluster(http, ready)
}

async function open(options: Options): Promise<Cluster> {
  const url = process.env.MINIKAFKA_URL
  if (!url) {
    const program = new Program(options)
    const ready = await program.ready()
    return new Cluster(new Http(urls(ready)), ready, program)
  }
  const given = Object.entries(options).filter(([, value]) => value !== undefined).map(([key]) => key)
  if (given.length > 0) throw new MiniKafkaError(`MINIKAFKA_URL is set, so these options would have no effect: ${given.join(', ')}`)
  const kafka = await attach(url)
  await kafka.reset()
  return kafka
}
