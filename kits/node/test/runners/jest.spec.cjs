/* global jest, test */
const { withCluster } = require('minikafka')
const bodies = require('./bodies.cjs')

jest.setTimeout(180_000)

for (const [name, body] of Object.entries(bodies)) test.concurrent(name, () => withCluster(body))

test('passes: fake timers', () => {
  jest.useFakeTimers()
  return withCluster((kafka) => kafka.expect({ node: 1, state: 'running' }, { stays: 5 }))
})
