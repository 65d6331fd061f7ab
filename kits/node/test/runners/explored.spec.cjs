/* global test */
const { withCluster } = require('minikafka')

test.concurrent('fails', () => withCluster(() => Promise.reject(new Error('the reason')), { brokers: 1 }))
test.concurrent('passes', () => withCluster(() => undefined, { brokers: 1 }))
