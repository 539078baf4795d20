'use strict'
// Runs one phase for both JavaScript clients: `suite.js write|read`. `run` counts the lines that start with ok or FAIL.

const { FORMATS, readAll, write } = require('./shop')

const check = async (name, action) => {
  const startTime = performance.now()
  try {
    await action()
    console.log(`ok   ${name} (${Math.round(performance.now() - startTime)} ms)`)
  } catch (error) {
    console.log(`FAIL ${name}: ${error.stack}`)
    process.exitCode = 1
  }
}

const written = (process.env.WRITTEN || '').split(' ')
const phases = {
  write: async client => {
    for (const format in FORMATS) {
      await check(`${client.name}: write ${format}`, () => write(client, format))
      await check(`${client.name}: reject incompatible ${format}`, () => client.rejectIncompatible(format))
    }
    for (const [name, action] of Object.entries(client.extraTests)) await check(`${client.name}: ${name}`, action)
  },
  read: client => {
    const readable = written.filter(topic => !(client.unreadable || []).includes(topic)).concat(client.ownTopics || [])
    const read = topic => {
      const [writer, format] = topic.split('/')
      return check(`${client.name}: read ${format} written by ${writer}`, () => readAll(client, writer, format))
    }
    return Promise.all(readable.map(read))
  }
}

Promise.all([require('./kafkajs'), require('./confluent')].map(phases[process.argv[2]])).then(() => process.exit())
