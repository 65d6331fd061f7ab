/* global expect, jest, test */
const { withCluster } = require('minikafka')
const bodies = require('./bodies.cjs')

jest.setTimeout(180_000)

for (const [name, body] of Object.entries(bodies)) test.concurrent(name, () => withCluster(body))

test('passes: a missing program', async () => {
  process.env.MINIKAFKA_BIN = './none'
  const ended = withCluster(() => {})
  delete process.env.MINIKAFKA_BIN
  await expect(ended).rejects.toThrow('was not found')
})

test('passes: fake timers', () => {
  jest.useFakeTimers()
  return withCluster((kafka) => kafka.expect({ node: 1, state: 'running' }, { stays: 5 }))
})
