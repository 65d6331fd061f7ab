import { test } from 'node:test'
import { start } from 'minikafka'

test('fails', async (t) => {
  await (await start(t, { brokers: 1 })).stop()
  throw new Error('the reason')
})
