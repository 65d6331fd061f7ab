/* global expect, jest, test */
const { withCluster } = require('minikafka')
const bodies = require('./bodies.cjs')

jest.setTimeout(180_000)

for (const [name, body] of Object.entries(bodies)) test.concurrent(name, () => withCluster(body))

test('passes: a missing program', async () => {
  const before = process.env.MINIKAFKA_BIN ?? ''
  process.env.MINIKAFKA_BIN = './none'
  const ended = withCluster(() => {})
  process.env.MINIKAFKA_BIN = before
  await expect(ended).rejects.toThrow('was not found')
})

test('passes: fake timers', () => {
  // jest 28 cannot replace `performance` in a current Node.
  jest.useFakeTimers({ doNotFake: require('jest/package.json').version.startsWith('28.') ? ['performance'] : [] })
  return withCluster((kafka) => kafka.expect({ node: 1, state: 'running' }, { stays: 5 }))
})
