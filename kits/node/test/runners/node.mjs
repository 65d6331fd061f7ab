import { describe, test } from 'node:test'
import { start, withCluster } from 'minikafka'
import bodies from './bodies.cjs'

describe('side by side', { concurrency: true }, () => {
  for (const [name, body] of Object.entries(bodies)) test(name, async (t) => body(await start(t, { brokers: 1 })))
})

test('passes: fake timers', async (t) => {
  t.mock.timers.enable()
  await withCluster((kafka) => kafka.expect({ node: 1, state: 'running' }, { stays: 5 }), { brokers: 1 })
})

test('passes: a later hook still has the cluster', async (t) => {
  const kafka = await start(t, { brokers: 1 })
  t.after(() => kafka.expect({ node: 1, state: 'running' }))
})

test('fails: a hook throws', async (t) => {
  await (await start(t, { brokers: 1 })).topic('hook-topic')
  t.after(() => { throw new Error('in a hook') })
})

// The limit is on the inner test, so that a slow start does not count.
test('fails: a timeout', async (t) => {
  const kafka = await start(t, { brokers: 1 })
  await kafka.topic('late-topic')
  await t.test('fails: waits too long', { timeout: 1 }, async (inner) => {
    await (await start(inner, { brokers: 1 })).expect({ node: 1, state: 'killed' }, '1h').catch(() => {})
  })
  await kafka.stop()
  throw new Error('after its stop')
})
