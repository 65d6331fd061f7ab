import { start } from 'minikafka'
import { expect, test, vi } from 'vitest'
import bodies from './bodies.cjs'

vi.setConfig({ testTimeout: 180_000 })

for (const [name, body] of Object.entries(bodies)) test.concurrent(name, async (t) => body(await start(t)))

test('passes: fake timers', async (t) => {
  vi.useFakeTimers()
  const kafka = await start(t)
  t.onTestFinished(() => kafka.expect({ node: 1, state: 'running' }, { stays: 5 }))
})

test('passes: await using', async () => {
  let ended
  {
    await using kafka = await start()
    ended = kafka
  }
  await expect(ended.info()).rejects.toThrow('no response')
})
