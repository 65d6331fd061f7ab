import assert from 'node:assert/strict'
import { test } from 'node:test'
import { start } from 'minikafka'
import { startBilling } from './billing.js'

test('an order is billed', { timeout: 180_000 }, async (t) => {
  const kafka = await start(t)
  await kafka.topic('orders')
  await kafka.topic('invoices')
  await kafka.produce('orders', ['7'])

  // Restart the service after a crash, as its supervisor would.
  const billed = new Set()
  let billing = startBilling(kafka.kafkajs, billed)
  t.after(async () => (await billing).stop())
  const first = await billing
  void first.crashed.then(() => (billing = first.stop().then(() => startBilling(kafka.kafkajs, billed))))

  await kafka.expect({ group: 'billing', topic: 'orders', lag: 0 }, '60s')
  await kafka.expect({ topic: 'invoices', records: 1 }, '10s')
})

test('an order is billed though the first attempt crashes', { timeout: 180_000 }, async (t) => {
  const kafka = await start(t)
  await kafka.topic('orders')
  await kafka.topic('invoices')
  await kafka.produce('orders', ['7'])

  const outage = await kafka.fail('Produce', { topic: 'invoices', error: 'NOT_ENOUGH_REPLICAS' })
  const first = await startBilling(kafka.kafkajs)
  t.after(first.stop)
  await first.crashed
  await outage.release()

  const second = await startBilling(kafka.kafkajs)
  t.after(second.stop)
  await kafka.expect({ group: 'billing', topic: 'orders', lag: 0 }, '60s')
  await kafka.expect({ topic: 'invoices', records: 1 })
  assert.deepEqual(await kafka.values('invoices'), ['invoice for order 7'])
})
