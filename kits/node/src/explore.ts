// What `minikafka explore` needs to know about a test. Each runner and version offers different parts of it.
import { createHash } from 'node:crypto'
import { appendFileSync } from 'node:fs'
import { join, relative } from 'node:path'

interface Task { name: string; concurrent?: boolean; suite?: Task; file?: { name: string }; result?: { errors?: { message?: string }[] } }
interface Context { task?: Task; name?: string; fullName?: string; error?: { message?: string } | null }
interface State { testPath?: string; currentTestName?: string; currentConcurrentTestName?(): string | undefined }
interface Expect { getState?(): State }
interface Runner { getCurrentTest(): Task | undefined }

const titles = (task?: Task): string[] => (task ? [...titles(task.suite), task.name] : [])

/** A name that is the same in every run. Without one from the runner, the source of the test's body stands in. */
export function testName(context: object, body?: unknown, state = (globalThis as { expect?: Expect }).expect?.getState?.()): string | undefined {
  if (!process.env.MINIKAFKA_EXPLORE) return undefined
  const { task, name, fullName } = context as Context
  if (task) return [task.file?.name, ...titles(task)].join(' > ')
  const title = fullName ?? name ?? state?.currentConcurrentTestName?.() ?? state?.currentTestName ?? `withCluster ${createHash('sha256').update(String(body)).digest('hex').slice(0, 6)}`
  return `${relative('.', state?.testPath ?? process.argv[1] ?? '.')} > ${title}`
}

/** The name of the test that is calling, for a body that has no context. */
export async function currentTestName(body: unknown): Promise<string | undefined> {
  const isVitest = process.env.MINIKAFKA_EXPLORE && process.env.VITEST
  // A process that a test has started inherits the variable, but cannot use vitest.
  return testName({}, body, isVitest ? await vitestState().catch(() => undefined) : undefined)
}

async function vitestState(): Promise<State> {
  // vitest is a dependency of the user's project, and not of the kit. Before 4.1, its runner is in another module.
  const load = <Module>(name: string): Promise<Module> => import(name)
  const { expect, TestRunner } = await load<{ expect: Required<Expect>; TestRunner?: Runner }>('vitest')
  const test = (TestRunner ?? (await load<Runner>('vitest/suite'))).getCurrentTest()
  const { testPath, currentTestName } = expect.getState()
  // With concurrent tests, vitest's current test may be another one.
  return { testPath, currentTestName: test && !test.concurrent ? currentTestName : undefined }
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
