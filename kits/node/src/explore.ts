// What `minikafka explore` needs to know about a test. Each runner and version offers different parts of it.
import { createHash } from 'node:crypto'
import { appendFileSync } from 'node:fs'
import { join, relative } from 'node:path'

interface Task { name: string; suite?: Task; file?: { name: string }; result?: { errors?: { message?: string }[] } }
interface Context { task?: Task; name?: string; fullName?: string; error?: { message?: string } | null }
interface State { testPath?: string; currentTestName?: string; currentConcurrentTestName?(): string | undefined }
type Globals = Record<string | symbol, { getState?(): State; current?: { concurrent?: boolean } } | undefined>

const titles = (task?: Task): string[] => (task ? [...titles(task.suite), task.name] : [])

/** A name that is the same in every run. Without one from the runner, the source of the test's body stands in. */
export function testName(context: object, body?: unknown): string | undefined {
  if (!process.env.MINIKAFKA_EXPLORE) return undefined
  const { task, name, fullName } = context as Context
  if (task) return [task.file?.name, ...titles(task)].join(' > ')
  const globals = globalThis as unknown as Globals
  // vitest has no global `expect` by default.
  const state = (globals.expect ?? globals[Symbol.for('expect-global')])?.getState?.()
  // With concurrent tests, vitest's current test may be another one.
  const current = globals.__vitest_worker__?.current?.concurrent ? undefined : state?.currentTestName
  const title = fullName ?? name ?? state?.currentConcurrentTestName?.() ?? current ?? `withCluster ${createHash('sha256').update(String(body)).digest('hex').slice(0, 6)}`
  return `${relative('.', state?.testPath ?? process.argv[1] ?? '.')} > ${title}`
}

export function failureMessage(context: object): string {
  const { task, error } = context as Context
  return String((task?.result?.errors?.[0] ?? error)?.message ?? '')
}

/** A short message without lone surrogates, which the cluster would reject. */
export const shortened = (message = ''): string => Buffer.from(message).toString('utf8', 0, 4000)

/** Reports a test that has failed after it stopped its cluster. */
export function logLateFailure(name: string, message?: string): void {
  appendFileSync(join(process.env.MINIKAFKA_EXPLORE ?? '', `${process.pid}.jsonl`), `${JSON.stringify([name, { Failed: shortened(message) }])}\n`)
}
