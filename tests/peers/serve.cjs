// Serves an Express application over TLS on a port of 127.0.0.1 that the system chooses, and prints the port. The first
// line of the input has the settings as JSON, among them `identity`: a key and a certificate in PEM. The server ends when
// its input ends.

const https = require('node:https')
const readline = require('node:readline')
const express = require('express')

/** `build` adds the pages. It gets the application, the settings and the server's URL. */
module.exports = (build, serverOptions = {}) => {
  const input = readline.createInterface({ input: process.stdin })
  input.on('close', () => process.exit())
  input.once('line', (line) => {
    const { identity, ...settings } = JSON.parse(line)
    const application = express()
    const server = https.createServer({ ...serverOptions, key: identity, cert: identity }, application)
    server.listen(0, '127.0.0.1', () => {
      const { port } = server.address()
      build(application, settings, `https://127.0.0.1:${port}`)
      console.log(port)
    })
  })
}
