import { withCluster } from 'minikafka'
import { test } from 'vitest'

test('fails', () => withCluster(() => Promise.reject(new Error('the reason')), { brokers: 1 }))
test.concurrent('passes', () => withCluster(() => undefined, { brokers: 1 }))
