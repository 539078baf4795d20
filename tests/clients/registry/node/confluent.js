'use strict'
// Adapter and tests for @confluentinc/schemaregistry.

const { randomBytes } = require('node:crypto')
const { createFileRegistry, createMutableRegistry, fromBinary, fromJson } = require('@bufbuild/protobuf')
const { FileDescriptorSetSchema } = require('@bufbuild/protobuf/wkt')
const sr = require('@confluentinc/schemaregistry')
const { RUN_ID, assert, descriptors, schema, versionOf } = require('./shop')

const name = 'confluent-js'
const connect = () => new sr.SchemaRegistryClient({ baseURLs: [process.env.REGISTRY] })
const registry = connect()
const info = ({ kind, text, references = [] }) => ({ schemaType: kind, schema: text, references })
const register = (subject, definition) => registry.register(subject, info(definition))
const assertRejected = (errorCode, promise) => assert.rejects(promise, { errorCode })

const message = order => {
  const files = createFileRegistry(fromBinary(FileDescriptorSetSchema, descriptors(versionOf(order))))
  const type = files.getMessage('shop.Order')
  return [createMutableRegistry(type), fromJson(type, order)]
}

/** The Protobuf serializer registers the message's file descriptor itself. The others are given a schema ID. */
const serialize = async (format, topic, order) => {
  if (format === 'protobuf') {
    const [types, value] = message(order)
    const serializer = new sr.ProtobufSerializer(registry, sr.SerdeType.VALUE, { registry: types, autoRegisterSchemas: true })
    return serializer.serialize(topic, value)
  }
  const useSchemaId = await register(`${topic}-value`, await schema(register, format, versionOf(order)))
  const Serializer = { avro: sr.AvroSerializer, json: sr.JsonSerializer }[format]
  return new Serializer(registry, sr.SerdeType.VALUE, { useSchemaId, validate: true }).serialize(topic, order)
}

const deserialize = (format, topic, value) => {
  const Deserializer = { avro: sr.AvroDeserializer, json: sr.JsonDeserializer, protobuf: sr.ProtobufDeserializer }[format]
  return new Deserializer(registry, sr.SerdeType.VALUE, { validate: true }).deserialize(topic, value)
}

const rejectIncompatible = async format => {
  const subject = `${RUN_ID}-${name}-refuses-${format}`
  const [order, noted, broken] = await Promise.all(['order', 'noted', 'broken'].map(name => schema(register, format, name)))
  await register(subject, order)
  assert.equal(await registry.testSubjectCompatibility(subject, info(noted)), true)
  assert.equal(await registry.testSubjectCompatibility(subject, info(broken)), false)
  await assertRejected(40901, register(subject, broken))
}

/** Deletes a version and then the subject, each soft and then permanently. A referenced schema cannot be deleted. */
const deletion = async () => {
  const subject = `${RUN_ID}-${name}-deletes`
  const enumOf = (...symbols) => ({ kind: 'AVRO', text: JSON.stringify({ type: 'enum', name: unique, symbols }) })
  const unique = `R${randomBytes(4).toString('hex')}`
  await register(subject, enumOf('A'))
  const second = await register(subject, enumOf('A', 'B'))
  await assertRejected(40407, registry.deleteSubjectVersion(subject, 1, true))
  assert.equal(await registry.deleteSubjectVersion(subject, 1), 1)
  assert.deepEqual(await registry.getAllVersions(subject), [2])
  assert.equal(await registry.deleteSubjectVersion(subject, 1, true), 1)
  await assertRejected(40405, registry.deleteSubject(subject, true))
  assert.deepEqual(await registry.deleteSubject(subject), [2])
  assert.equal((await registry.getAllSubjects()).includes(subject), false)
  assert.equal((await connect().getBySubjectAndId(subject, second)).schema, enumOf('A', 'B').text)
  assert.deepEqual(await registry.deleteSubject(subject, true), [2])
  await assertRejected(40403, connect().getBySubjectAndId(subject, second))

  const order = await schema(register, 'avro', 'order')
  await register(subject, order)
  await assertRejected(42206, registry.deleteSubjectVersion(order.references[0].subject, 1))
}

/** The serializer finds the subject that an association created. The association is frozen, so only a cascading delete removes it. */
const association = async () => {
  const topic = `${RUN_ID}-${name}-associated`
  const resource = { resourceName: topic, resourceNamespace: RUN_ID, resourceId: `${topic}-id` }
  const definition = { schema: JSON.stringify({ type: 'record', name: 'Id', fields: [{ name: 'id', type: 'int' }] }) }
  const { associations: [{ subject }] } = await registry.createAssociation({ ...resource, associations: [{ schema: definition }] })
  assert.equal(subject, `:.${RUN_ID}:${topic}-value`)
  const value = await new sr.AvroSerializer(connect(), sr.SerdeType.VALUE, { useLatestVersion: true }).serialize(topic, { id: 7 })
  assert.equal((await new sr.AvroDeserializer(connect(), sr.SerdeType.VALUE, {}).deserialize(topic, value)).id, 7)
  await assertRejected(40908, registry.deleteAssociations(resource.resourceId, 'topic', ['value'], false))
  await registry.deleteAssociations(resource.resourceId, 'topic', ['value'], true)
  await assertRejected(40401, connect().getAllVersions(subject))
}

/** The Go client registers the type name "Money", not "shop.Money", which this client cannot resolve in the registry's descriptors. */
const unreadable = ['confluent-kafka-go/protobuf']

module.exports = { name, serialize, deserialize, rejectIncompatible, unreadable, extraTests: { deletion, association } }
