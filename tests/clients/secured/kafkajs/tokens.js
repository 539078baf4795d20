'use strict'
// Stands in for an identity provider: `tokens.js DIR` writes a JWKS to DIR/jwks.json and bob's token to DIR/token.

const { createSign, generateKeyPairSync } = require('node:crypto')
const { writeFileSync } = require('node:fs')
const { join } = require('node:path')

const [dir] = process.argv.slice(2)
const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
const key = { ...publicKey.export({ format: 'jwk' }), kid: 'one', use: 'sig', alg: 'RS256' }
writeFileSync(join(dir, 'jwks.json'), JSON.stringify({ keys: [key] }))

const part = value => Buffer.from(JSON.stringify(value)).toString('base64url')
const now = Math.floor(Date.now() / 1000)
const claims = { iss: 'https://idp.example', aud: 'ottla', sub: 'bob', scope: 'kafka', iat: now, exp: now + 3600 }
const signed = `${part({ alg: 'RS256', kid: 'one', typ: 'JWT' })}.${part(claims)}`
const signature = createSign('RSA-SHA256').update(signed).sign(privateKey, 'base64url')
writeFileSync(join(dir, 'token'), `${signed}.${signature}`)
