// A webhook endpoint that keeps an idle connection for 75 s, and answers 410 on every connection but its first.

const serve = require('./serve.cjs')

serve((application) => {
  let first
  application.post('/hook', (request, response) => {
    first ??= request.socket
    response.sendStatus(request.socket === first ? 204 : 410)
  })
}, { keepAliveTimeout: 75000 })
