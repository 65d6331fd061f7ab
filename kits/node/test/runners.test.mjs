// Runs the tests in runners/, of which some must fail, with each runner in KIT_RUNNERS.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'

// Before 30, jest does not look for tests in .cjs files.
const JEST_CONFIG = JSON.stringify({ testRegex: 'spec.cjs$', moduleFileExtensions: ['js', 'cjs', 'mjs', 'json'] })
const COMMANDS = {
  node: ['--test-reporter=tap', 'node.mjs'],
  // The verbose reporter of vitest 2 prints a result before the test's hooks have run.
  vitest: ['../../node_modules/vitest/vitest.mjs', 'run', '--reporter=tap-flat', '--reporter=dot', 'vitest.spec.mts'],
  jest: ['../../node_modules/jest/bin/jest.js', `--config=${JEST_CONFIG}`, '--verbose', '--no-cache', 'jest.spec.cjs'],
}
const EXPLORED = { node: 'explored.mjs', vitest: 'explored.spec.mjs', jest: 'explored.spec.cjs' }
const SHARED = {
  node: ['shared.mjs'],
  vitest: ['--config=shared.vitest.mjs', 'shared.spec.cjs'],
  jest: [`--globalSetup=${fileURLToPath(new URL('runners/shared-cluster.mjs', import.meta.url))}`, 'shared.spec.cjs', '--setupFilesAfterEnv=minikafka/setup'],
}

/** Runs a command in an exploration without faults, and returns the entries of its logs. */
function explored(t, command) {
  const dir = mkdtempSync(join(tmpdir(), 'kit-'))
  t.after(() => rmSync(dir, { recursive: true }))
  writeFileSync(join(dir, 'plan.json'), '{}')

  const env = { ...process.env, MINIKAFKA_EXPLORE: dir, NODE_TEST_CONTEXT: undefined }
  spawnSync(process.execPath, command, { cwd: new URL('runners', import.meta.url), env, timeout: 600_000 })

  const logs = readdirSync(dir).filter((name) => name.endsWith('.jsonl'))
  return logs.flatMap((name) => readFileSync(join(dir, name), 'utf8').trim().split('\n')).map((line) => JSON.parse(line))
}

for (const runner of (process.env.KIT_RUNNERS ?? 'node').split(' ')) {
  const jestVersion = runner === 'jest' ? parseInt(createRequire(import.meta.url)('jest/package.json').version) : undefined

  test(`the end of a test in ${runner}`, (t) => {
    const TMPDIR = mkdtempSync(join(tmpdir(), 'kit-'))
    t.after(() => rmSync(TMPDIR, { recursive: true }))
    const env = { ...process.env, TMPDIR, NO_COLOR: '1', FORCE_COLOR: undefined, NODE_TEST_CONTEXT: undefined }
    const run = spawnSync(process.execPath, COMMANDS[runner], { cwd: new URL('runners', import.meta.url), env, encoding: 'utf8', timeout: 600_000 })
    const output = run.stdout + run.stderr
    const has = (pattern, wanted = true) => assert.equal(pattern.test(output), wanted, `${pattern} in:\n${output}`)
    assert.equal(run.status, 1, output)
    has(/(✕|×|not ok).* passes:/, false)
    has(/(✓|^\s*ok).* fails:/m, false)
    has(/(✓|^\s*ok).* passes: fake timers/m)
    has(/(✕|×|not ok).* fails: an idle rule/)
    has(/never fired.*idle-topic/)
    has(/the test's own error/)
    has(/Topic broken-topic was created/)
    has(/never fired.*broken-topic/, false)
    has(/Topic quiet-topic was created/, false)
    if (runner === 'node') has(/Topic hook-topic was created/)
    if (runner === 'node') has(/Topic late-topic was created/)
    assert.deepEqual(readdirSync(TMPDIR).filter((name) => name.startsWith('minikafka')), [])
  })

  test(`an exploration learns which tests fail in ${runner}`, (t) => {
    const failures = explored(t, [...COMMANDS[runner].slice(0, -1), EXPLORED[runner]]).filter(([, event]) => event.Failed !== undefined)
    assert.deepEqual(failures.map(([, event]) => event), [{ Failed: 'the reason' }])
    // jest 27 and 28 do not name a concurrent test, so a hash of its body stands in.
    if (jestVersion < 29) assert.match(failures[0][0], /^explored\.spec\.cjs > withCluster [0-9a-f]{6}$/)
    else assert.equal(failures[0][0], `${EXPLORED[runner]} > fails`)
  })

  const skip = jestVersion === 27 && 'jest 27 ignores the exports of a package, so it cannot find minikafka/setup'
  test(`a cluster that belongs to no test learns each test and its result in ${runner}`, { skip }, (t) => {
    const entries = explored(t, [...COMMANDS[runner].slice(0, -1), ...SHARED[runner]])
    const named = (matches) => entries.filter(([, event]) => matches(event)).map(([name, event]) => [name.replace('shared.spec.cjs > ', ''), event.Failed])
    assert.deepEqual(named((event) => event === 'Shared').map(([name]) => name), ['passes', 'fails', 'fails in a hook'])
    assert.deepEqual(Object.fromEntries(named((event) => event.Failed !== undefined)), { fails: 'the reason', 'fails in a hook': 'the hook' })
    assert.deepEqual(named((event) => event === 'Passed')[0], ['passes', undefined])
  })
}
