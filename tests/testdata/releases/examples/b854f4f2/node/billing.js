import kafkajs from 'kafkajs'

/**
 * Writes an invoice for each order. If it cannot, it crashes, and its supervisor starts it again.
 * @param {import('kafkajs').KafkaConfig} config
 * @param {Set<string>} billed stands in for a database, because Kafka delivers an order again if its commit fails
 * @returns {Promise<{ crashed: Promise<unknown>, stop: () => Promise<void> }>}
 */
export async function startBilling(config, billed = new Set()) {
  const kafka = new kafkajs.Kafka({ ...config, clientId: 'billing', logLevel: kafkajs.logLevel.NOTHING })
  const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner, idempotent: true, retry: { retries: 2, initialRetryTime: 50 } })
  const consumer = kafka.consumer({ groupId: 'billing', maxWaitTimeInMs: 100, retry: { retries: 5, restartOnFailure: async () => false } })
  const crashed = new Promise((resolve) => consumer.on(consumer.events.CRASH, resolve))

  /** @param {string} order */
  async function bill(order) {
    if (!billed.has(order)) await producer.send({ topic: 'invoices', messages: [{ value: `invoice for order ${order}` }] })
    billed.add(order)
  }

  await producer.connect()
  await consumer.connect()
  await consumer.subscribe({ topic: 'orders', fromBeginning: true })
  await consumer.run({
    autoCommit: false,
    eachMessage: async ({ topic, partition, message }) => {
      const offset = String(BigInt(message.offset) + 1n)
      await bill(String(message.value))
      await consumer.commitOffsets([{ topic, partition, offset }])
    },
  })

  async function stop() {
    await consumer.disconnect()
    await producer.disconnect()
  }
  return { crashed, stop }
}
