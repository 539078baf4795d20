'use strict'
// Adapter and tests for @kafkajs/confluent-schema-registry, which supports only registration, lookup, encoding and decoding.

const { COMPATIBILITY, SchemaRegistry } = require('@kafkajs/confluent-schema-registry')
const { RUN_ID, assert, schema, versionOf } = require('./shop')

const name = 'kafkajs'
const registry = new SchemaRegistry({ host: process.env.REGISTRY })
const register = (subject, { kind, text, references }) =>
  registry.register({ type: kind, schema: text, references }, { subject })

const serialize = async (format, topic, order) => {
  const { id } = await register(`${topic}-value`, await schema(register, format, versionOf(order)))
  return registry.encode(id, order)
}
const deserialize = (_format, _topic, value) => registry.decode(value)

const rejectIncompatible = async format => {
  const subject = `${RUN_ID}-${name}-refuses-${format}`
  const { id } = await register(subject, await schema(register, format, 'order'))
  assert.equal(await registry.getLatestSchemaId(subject), id)
  assert.equal(await registry.getRegistryId(subject, 1), id)
  await assert.rejects(register(subject, await schema(register, format, 'broken')), { status: 409 })
}

/** The client checks the compatibility level of an existing subject, and sets it for a new one. */
const compatibility = async () => {
  const options = { subject: `${RUN_ID}-${name}-compatibility`, compatibility: COMPATIBILITY.FULL }
  const enumOf = (...symbols) => ({ type: 'AVRO', schema: JSON.stringify({ type: 'enum', name: 'Size', symbols }) })
  await registry.register(enumOf('S'), options)
  await assert.rejects(registry.register(enumOf('S', 'M'), options), { status: 409 })
  await assert.rejects(registry.register(enumOf('S'), { subject: options.subject }), /BACKWARD != FULL/)
}

/** This client omits the Protobuf message index, so no other client can read these topics. */
const ownTopics = ['kafkajs/protobuf']

module.exports = { name, serialize, deserialize, rejectIncompatible, ownTopics, extraTests: { compatibility } }
