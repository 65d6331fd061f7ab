const assert = require('node:assert/strict')

/** Bodies of tests for all runners. They run side by side. */
module.exports = {
  ...Object.fromEntries(['one', 'two'].map((value) => [`passes: ${value} has its own cluster`, async (kafka) => {
    await kafka.topic('quiet-topic')
    await kafka.produce('quiet-topic', [Buffer.from(value)])
    assert.equal((await kafka.values('quiet-topic')).join(), value)
  }])),
  // With `*`, the topic need not exist.
  'fails: an idle rule': async (kafka) => {
    await kafka.hold('Produce', { topic: 'idle-topic*' })
  },
  'fails: by itself': async (kafka) => {
    await kafka.topic('broken-topic')
    await kafka.hold('Produce', { topic: 'broken-topic' })
    throw new Error("the test's own error")
  },
}
