'use strict'
// Helpers shared by both JavaScript clients: schemas, sample records, and Kafka access through kafkajs.

const assert = require('node:assert/strict')
const { readFileSync } = require('node:fs')
const { join } = require('node:path')
const { Kafka, logLevel } = require('kafkajs')

process.env.KAFKAJS_NO_PARTITIONER_WARNING = '1'
const TIMEOUT_MS = 30000
const { BROKER, SCHEMAS, FILES, RUN_ID } = process.env
const read = (...path) => readFileSync(join(...path), 'utf8')
const orders = JSON.parse(read(SCHEMAS, 'orders.json'))
const kafka = new Kafka({ brokers: [BROKER], connectionTimeout: TIMEOUT_MS, logLevel: logLevel.NOTHING })

const FORMATS = {
  avro: { kind: 'AVRO', suffix: '.avsc', money: 'shop.Money' },
  json: { kind: 'JSON', suffix: '.json', money: 'money.json' },
  protobuf: { kind: 'PROTOBUF', suffix: '.proto', money: 'shop/money.proto' }
}

const text = (format, name) => read(SCHEMAS, format === 'protobuf' ? 'shop' : '', name + FORMATS[format].suffix)

/** Registers shop.Money with `register` and returns the named version of shop.Order, which references it. */
const schema = async (register, format, name) => {
  const { kind, suffix, money } = FORMATS[format]
  const subject = `${RUN_ID}-money${suffix}`
  await register(subject, { kind, text: text(format, 'money') })
  return { kind, text: text(format, name), references: [{ name: money, subject, version: 1 }] }
}

/** Reads a descriptor set that protoc generated. */
const descriptors = name => readFileSync(join(FILES, `${name}.pb`))
const versionOf = order => ('note' in order ? 'noted' : 'order')

/** Removes the differences in how clients represent 64-bit integers and absent fields. */
const normalize = ({ id, item, price, note }) => ({
  id: Number(id),
  item,
  price: { currency: price.currency, cents: Number(price.cents) },
  ...(note ? { note } : {})
})

/** Connects the client, runs `action` with it and disconnects. */
const withClient = async (client, action) => {
  try {
    await client.connect()
    return await action(client)
  } finally {
    await client.disconnect()
  }
}

const createTopic = topic =>
  withClient(kafka.admin(), admin => admin.createTopics({ topics: [{ topic, numPartitions: 1, replicationFactor: 1 }] }))

const produce = (topic, values) =>
  withClient(kafka.producer(), producer => producer.send({ topic, messages: values.map(value => ({ value })) }))

const consume = (topic, groupId, count) =>
  withClient(kafka.consumer({ groupId, maxWaitTimeInMs: 100 }), async consumer => {
    await consumer.subscribe({ topic, fromBeginning: true })
    const records = []
    await new Promise((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error(`received ${records.length} of ${count} records`)), TIMEOUT_MS)
      const end = action => value => clearTimeout(timer) || action(value)
      consumer.on(consumer.events.CRASH, ({ payload }) => end(reject)(payload.error))
      consumer
        .run({ eachMessage: async ({ message }) => records.push(message.value) === count && end(resolve)() })
        .catch(end(reject))
    })
    return records
  })

/** Writes records with two versions of their schema. */
const write = async (client, format) => {
  const topic = `${RUN_ID}-${client.name}-${format}`
  await createTopic(topic)
  const values = []
  for (const order of orders) values.push(await client.serialize(format, topic, order))
  await produce(topic, values)
}

const readAll = async (client, writer, format) => {
  const topic = `${RUN_ID}-${writer}-${format}`
  const records = await consume(topic, `${topic}-${client.name}`, orders.length)
  const values = await Promise.all(records.map(value => client.deserialize(format, topic, value)))
  assert.deepEqual(values.map(normalize), orders)
}

module.exports = { FORMATS, RUN_ID, assert, descriptors, orders, readAll, schema, versionOf, write }
