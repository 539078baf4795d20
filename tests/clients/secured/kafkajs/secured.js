'use strict'
// Tests kafkajs's authentication and authorization.

const { randomBytes } = require('node:crypto')
const { readFileSync } = require('node:fs')
const { join } = require('node:path')
const { Kafka, logLevel } = require('kafkajs')

process.env.KAFKAJS_NO_PARTITIONER_WARNING = '1'
const TIMEOUT_MS = 30000
const COUNT = 20
const { FILES, PASSWORD, WRONG_PASSWORD } = process.env
const read = name => readFileSync(join(FILES, name), 'utf8')
const uniqueName = prefix => `${prefix}-${randomBytes(4).toString('hex')}`

const client = (listener, security) =>
  new Kafka({
    clientId: 'kafkajs-secured',
    brokers: [process.env[listener]],
    connectionTimeout: TIMEOUT_MS,
    logLevel: logLevel.NOTHING,
    ...security
  })
const ssl = { ca: [read('ca.crt')] }
const credentials = (mechanism, password = PASSWORD) => ({ mechanism, username: 'bob', password })
const retry = { retries: 0 } // for requests that are expected to fail
const oauthBearerProvider = async () => ({ value: read('token') })

const CLIENTS_BY_AUTH = {
  certificate: client('MUTUAL', { ssl: { ...ssl, cert: read('bob.crt'), key: read('bob.key') } }),
  PLAIN: client('LOGIN', { ssl, sasl: credentials('plain') }),
  'SCRAM-SHA-256': client('LOGIN', { ssl, sasl: credentials('scram-sha-256') }),
  'SCRAM-SHA-512': client('LOGIN', { ssl, sasl: credentials('scram-sha-512') }),
  OAUTHBEARER: client('LOGIN', { ssl, sasl: { mechanism: 'oauthbearer', oauthBearerProvider } }),
  'SCRAM-SHA-512 without TLS': client('CLEAR', { sasl: credentials('scram-sha-512') })
}

/** Connects an admin client, producer or consumer, runs `action` with it, and disconnects. */
const withConnection = async (connection, action) => {
  try {
    await connection.connect()
    return await action(connection)
  } finally {
    await connection.disconnect()
  }
}

const create = (kafka, topic) =>
  withConnection(kafka.admin(), admin => admin.createTopics({ topics: [{ topic, numPartitions: 1, replicationFactor: 1 }] }))

const produce = (kafka, topic, count) =>
  withConnection(kafka.producer(), producer => {
    const messages = Array.from({ length: count }, (_, number) => ({ value: `value ${number}` }))
    return producer.send({ topic, messages })
  })

const consume = (kafka, topic, groupId, count) =>
  withConnection(kafka.consumer({ groupId, maxWaitTimeInMs: 100 }), async consumer => {
    await consumer.subscribe({ topic, fromBeginning: true })
    let received = 0
    await new Promise((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error(`${received} records of ${count}`)), TIMEOUT_MS)
      const end = action => value => clearTimeout(timer) || action(value)
      consumer.on(consumer.events.CRASH, ({ payload }) => end(reject)(payload.error))
      consumer.run({ eachMessage: async () => ++received === count && end(resolve)() }).catch(end(reject))
    })
  })

const roundTrip = async kafka => {
  const topic = uniqueName('bob-topic')
  await create(kafka, topic)
  await produce(kafka, topic, COUNT)
  await consume(kafka, topic, uniqueName('bob-group'), COUNT)
}

/** Asserts that `action` fails with an error that contains `expectedText`. */
const assertRejected = async (label, expectedText, action) => {
  const error = await action().then(() => undefined, thrown => thrown)
  if (!error) throw new Error(`${label}: not rejected`)
  const causes = (error.errors || []).map(cause => ` <- ${cause.message}`).join('')
  const text = `${error.name}: ${error.message}${causes}`
  console.log(`rejected kafkajs, ${label}: ${text}`)
  if (!text.includes(expectedText)) throw new Error(`expected "${expectedText}"`)
}

const REJECTION_TESTS = {
  'wrong password': () => {
    const kafka = client('LOGIN', { ssl, sasl: credentials('scram-sha-512', WRONG_PASSWORD), retry })
    return assertRejected('wrong password', 'invalid credentials with SASL mechanism SCRAM-SHA-512', () => create(kafka, 'bob-x'))
  },
  'unknown CA': () => {
    const kafka = client('LOGIN', { ssl: { ca: [read('others.crt')] }, sasl: credentials('scram-sha-512'), retry })
    return assertRejected('unknown CA', 'certificate', () => create(kafka, 'bob-x'))
  },
  'not authorized': async () => {
    const kafka = client('LOGIN', { ssl, sasl: credentials('scram-sha-512'), retry })
    const expectedText = 'Not authorized to access topics'
    await assertRejected('create a topic', expectedText, () => create(kafka, uniqueName('secret')))
    await assertRejected('produce', expectedText, () => produce(kafka, 'secret', 1))
    await assertRejected('consume', expectedText, () => consume(kafka, 'secret', uniqueName('bob-group'), 1))
    await assertRejected('join a group', 'Failed to find group coordinator', () => consume(kafka, 'bobs', 'secret', 1))
  }
}

const main = async () => {
  const checks = Object.entries(CLIENTS_BY_AUTH).map(([name, kafka]) => [name, () => roundTrip(kafka)])
  for (const [name, action] of [...checks, ...Object.entries(REJECTION_TESTS)]) {
    const startMs = Date.now()
    const failure = await action().then(() => undefined, thrown => thrown)
    console.log(`${failure ? 'FAIL' : 'ok  '} kafkajs: ${name} (${Date.now() - startMs} ms)`)
    if (failure) {
      console.log(`     ${failure.stack}`)
      process.exitCode = 1
    }
  }
}

main()
