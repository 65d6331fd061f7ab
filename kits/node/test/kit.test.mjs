import assert from 'node:assert/strict'
import { execFile, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import http from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { inspect, promisify } from 'node:util'
import kafkajs from 'kafkajs'
import { attach, start } from 'minikafka'

const PROGRAM = process.env.MINIKAFKA_BIN ?? 'minikafka'

function folder(t) {
  const path = mkdtempSync(join(tmpdir(), 'kit-'))
  t.after(() => rmSync(path, { recursive: true }))
  return path
}

function script(t, text) {
  const path = join(folder(t), 'program')
  writeFileSync(path, `#!/bin/sh\n${text}\n`, { mode: 0o755 })
  return path
}

function setEnv(t, key, value) {
  const before = process.env[key]
  process.env[key] = value
  t.after(() => (before === undefined ? delete process.env[key] : (process.env[key] = before)))
}

for (const [name, text, message] of [
  ['is missing', undefined, /was not found\. Install the file minikafka-.*tgz, or set MINIKAFKA_BIN/],
  ['fails', 'printf "no \\033space\\n" >&2; exit 1', /did not start \(exit: 1\).*\nno \\u001bspace$/],
  ['is too old', `echo "error: unexpected argument '--steer' found" >&2; exit 2`, /too old for this kit: it does not support --steer/],
  ['has no version', `echo '{}'; cat`, /reports no version; this kit needs \d+\.\d+\.\d+ or later/],
]) {
  test(`a program that ${name} gives one message`, async (t) => {
    setEnv(t, 'MINIKAFKA_BIN', text ? script(t, text) : join(folder(t), 'none'))
    await assert.rejects(start(t), { name: 'MiniKafkaError', message })
  })
}

for (const [name, end] of [
  ['a forgotten stop()', (runner) => runner.stdin.end()],
  ['Ctrl-C', (runner) => process.kill(-runner.pid, 'SIGINT')],
  ['kill -9 of the runner', (runner) => runner.kill('SIGKILL')],
  ['kill -9 of its process group', (runner) => process.kill(-runner.pid, 'SIGKILL')],
]) {
  test(`${name} leaves no process and no folder`, { timeout: 180_000 }, async (t) => {
    const [fifo, TMPDIR] = ['fifo', 'tmp'].map((name) => join(folder(t), name))
    mkdirSync(TMPDIR)
    execFileSync('mkfifo', [fifo])
    // Only the program has the FIFO open for writing, so its reader ends when the program does.
    const programEnded = promisify(execFile)('cat', [fifo], { timeout: 170_000 })
    const env = { ...process.env, TMPDIR, MINIKAFKA_BIN: script(t, `exec '${PROGRAM}' "$@" 3>'${fifo}'`) }
    const code = "require('minikafka').start({ brokers: 1 }).then(() => { console.log('ready'); process.stdin.resume() })"
    const runner = spawn(process.execPath, ['-e', code], { cwd: new URL('.', import.meta.url), env, detached: true, stdio: ['pipe', 'pipe', 'inherit'] })
    t.after(() => [runner, programEnded.child].forEach((child) => child.kill('SIGKILL')))
    const runnerEnded = once(runner, 'exit')
    await Promise.race([once(runner.stdout, 'data'), runnerEnded])
    assert.equal(readdirSync(TMPDIR).length, 1)
    end(runner)
    await Promise.all([runnerEnded, programEnded])
    assert.deepEqual(readdirSync(TMPDIR), [])
  })
}

test('kafkajs logs in with SCRAM', async (t) => {
  const kafka = await start(t, { brokers: 1, saslMechanism: 'SCRAM-SHA-512' })
  assert.equal(kafka.kafkajs.sasl.mechanism, 'scram-sha-512')
  const admin = new kafkajs.Kafka({ ...kafka.kafkajs, connectionTimeout: 60_000, authenticationTimeout: 60_000 }).admin()
  await admin.connect()
  assert.equal((await admin.describeCluster()).brokers.length, 1)
  await admin.disconnect()
})

test('kafkajs gets in with SASL_SSL, and no secret is shown', async (t) => {
  const kafka = await start(t, { brokers: 1, securityProtocol: 'SASL_SSL' })
  await kafka.topic('orders')
  const client = new kafkajs.Kafka({ ...kafka.kafkajs, clientId: 'evil\x1b[2J\n', connectionTimeout: 60_000, authenticationTimeout: 60_000 })
  const producer = client.producer({ transactionalId: 'tx' })
  t.after(() => producer.disconnect())
  await producer.connect()
  await kafka.produce('orders', ['kept'])
  const transaction = await producer.transaction()
  await transaction.send({ topic: 'orders', messages: [{ value: 'dropped' }] })
  assert.deepEqual(await kafka.values('orders'), ['kept'])
  await transaction.abort()
  await kafka.expect({ topic: 'orders', end: 3 }, '60s')
  assert.deepEqual(await kafka.values('orders'), ['kept'])

  const shown = (await kafka.report()) + inspect([kafka, kafka.client, kafka.admin, kafka.kafkajs, await kafka.info()], { depth: null })
  assert.ok(shown.includes('evil\\u001b[2J\\u000a'), shown)
  for (const { password } of [kafka.client, kafka.admin]) assert.ok(password && !shown.includes(password))
})

test("the application's variables and proxy do not reach the cluster", async (t) => {
  const proxy = http.createServer((_, response) => response.writeHead(502).end()).listen(0, '127.0.0.1')
  t.after(() => proxy.close())
  await once(proxy, 'listening')
  setEnv(t, 'HTTP_PROXY', `http://127.0.0.1:${proxy.address().port}`)
  // Node and libraries honour that variable in the global agent.
  t.mock.method(http.globalAgent, 'addRequest', () => assert.fail('the global agent was used'))
  setEnv(t, 'KAFKA_NUM_PARTITIONS', '7')
  setEnv(t, 'MINIKAFKA_BIN', script(t, `[ -z "$KAFKA_NUM_PARTITIONS" ] && exec '${PROGRAM}' "$@"`))
  const kafka = await start(t, { brokers: 1 })
  assert.equal((await kafka.topic('orders')).partitions.length, 1)
})

test('a binary of a later version is accepted', async (t) => {
  setEnv(t, 'MINIKAFKA_BIN', script(t, `echo '{"version":"9.9.9","bootstrap":"127.0.0.1:1"}'; cat`))
  assert.equal((await start(t)).bootstrap, '127.0.0.1:1')
})

test('a POST that was sent is not repeated', async (t) => {
  let posts = 0
  const server = http.createServer((request, response) => {
    if (request.method === 'GET') return response.end(JSON.stringify({ version: '0.1.0', bootstrap: request.headers.host }))
    posts++
    request.socket.destroy()
  }).listen(0, '127.0.0.1')
  t.after(() => server.close())
  await once(server, 'listening')
  const kafka = await attach(`http://127.0.0.1:${server.address().port}`)
  await assert.rejects(kafka.advance('1d'), /no response from minikafka/)
  assert.equal(posts, 1)
})

test('attach keeps what it finds, and MINIKAFKA_URL resets', async (t) => {
  const own = await start(t, { brokers: 1 })
  await own.topic('orders')
  const kept = await own.hold('Produce', { optional: true })
  const guest = await attach(own.url)
  await guest.hold('Fetch', { optional: true })
  await guest[Symbol.asyncDispose]()
  assert.deepEqual((await own.call('GET', '/v1/rules')).rules.map(({ id }) => id), [kept.id])
  assert.deepEqual(await own.values('orders'), [])

  setEnv(t, 'MINIKAFKA_URL', own.url)
  await assert.rejects(start({ brokers: 2 }), /would have no effect: brokers/)
  const fixture = await start(t)
  await assert.rejects(fixture.records('orders'), { status: 404 })
  const heir = await fixture.hold('Fetch', { optional: true })
  assert.notEqual(heir.id, kept.id)
  await kept.release()
  await fixture.expect({ rule: heir, hits: 0 })
})

test('a saved snapshot starts a cluster, and records are whole or an error', async (t) => {
  const file = join(folder(t), 'warm.tar')
  const first = await start(t, { brokers: 2 })
  await first.topic('orders', { partitions: 2, replicas: 1, configs: { 'max.message.bytes': 2_000_000 } })
  await first.produce('orders', [{ partition: 0, value: new Uint8Array([0, 55, 0]).subarray(1, 2) }, { partition: 1, value: 'x'.repeat(1_100_000) }])
  await first.snapshot('warm')
  await first.saveSnapshot('warm', file)
  const second = await start(t, { from: file, apis: '3.5' })
  assert.equal((await second.info()).nodes.length, 2)
  assert.deepEqual(await second.values('orders', 0), ['7'])
  await assert.rejects(second.records('orders'), /exceeds 1 MiB/)
  await second.topic('spread', { partitions: 2, replicas: 1 })
  await second.node(2).kill()
  await assert.rejects(second.records('spread'), /unavailable/)
})

test('what is misspelt is refused', async (t) => {
  await assert.rejects(start(undefined), /test\.each passes no context/)
  await assert.rejects(start(t, { broker: 1 }), /no option broker/)
  const kafka = await start(t, { brokers: 1 })
  await assert.rejects(kafka.hold('Produce', { topik: 'orders' }), { status: 400 })
  await assert.rejects(kafka.expect({ node: 1, state: 'running' }, { withn: '1s' }), { status: 400 })
  await assert.rejects(kafka.advance('soon'), TypeError)
  await assert.rejects(kafka.produce('orders', [7]), TypeError)
})

test('null as an expected value causes a warning', async (t) => {
  const kafka = await start(t, { brokers: 1 })
  const { mock } = t.mock.method(process, 'emitWarning', () => {})
  await kafka.topic('orders')
  await kafka.expect({ topic: 'orders', partition: 0, records: 0, leader: null })
  assert.equal(mock.callCount(), 1)
  assert.match(mock.calls[0].arguments[0], /leader: null checks nothing.*leader: -1/)
})

test('an attached handle reaches the registry through its URL', async (t) => {
  const kafka = await start(t)
  const { schemaRegistryUrl } = await attach(kafka.url)
  assert.equal(schemaRegistryUrl, `${kafka.url}/schema-registry`)
  const response = await globalThis.fetch(`${schemaRegistryUrl}/subjects`)
  assert.deepEqual(await response.json(), [])
})
