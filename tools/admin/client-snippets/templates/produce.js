@tls const { readFileSync } = require('node:fs')
const { Kafka } = require('kafkajs')

const kafka = new Kafka({
  brokers: [{quoted_brokers}],
@password   sasl: { mechanism: '{js_mechanism}', username: '{user}', password: 'PASSWORD' },
@uncertified   ssl: { ca: [readFileSync('ca.pem')] },
@certificate   ssl: { ca: [readFileSync('ca.pem')], cert: readFileSync('client.crt'), key: readFileSync('client.key') },
})

async function main() {
  const producer = kafka.producer()
  await producer.connect()
  console.log('written:', await producer.send({ topic: '{topic}', messages: [{ value: 'hello' }] }))
  await producer.disconnect()
}

main()
