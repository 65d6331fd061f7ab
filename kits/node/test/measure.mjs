import assert from 'node:assert/strict'
import { performance } from 'node:perf_hooks'
import { after, test } from 'node:test'
import kafkajs from 'kafkajs'
import { start } from 'minikafka'

const count = Number(process.env.KIT_TESTS ?? 200)
const began = performance.now()
let inBodies = 0

async function body(kafka) {
  await kafka.topic('orders')
  const client = new kafkajs.Kafka({ ...kafka.kafkajs, logLevel: kafkajs.logLevel.NOTHING })
  const producer = client.producer()
  await producer.connect()
  await producer.send({ topic: 'orders', messages: [{ value: '7' }] })
  await producer.disconnect()
  // kafkajs waits for its last fetch before it leaves.
  const consumer = client.consumer({ groupId: 'billing', maxWaitTimeInMs: 10 })
  await consumer.subscribe({ topic: 'orders', fromBeginning: true })
  const value = await new Promise((resolve, reject) => consumer.run({ eachMessage: async ({ message }) => resolve(message.value) }).catch(reject))
  await consumer.disconnect()
  assert.equal(String(value), '7')
}

for (let i = 1; i <= count; i++) {
  test(`order ${i}`, async (t) => {
    const kafka = await start(t)
    const from = performance.now()
    await body(kafka)
    inBodies += performance.now() - from
  })
}

// All time outside of the bodies counts as the kit's, the runner's own too.
after(() => {
  const whole = performance.now() - began
  console.log(`node: ${count} tests in ${(whole / 1000).toFixed(2)} s; the kit adds ${((whole - inBodies) / count).toFixed(1)} ms to a test`)
})
