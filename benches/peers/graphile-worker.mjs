// graphile-worker with the settings of its page on performance: a local queue, and completions in batches.
// For empty jobs, the local queue is as large as in the benchmark of its Rust port, which was faster than 500.
// With POST_TO, each job is a signed webhook on a kept connection to the next of these URLs, and JOBS of them run at once.
// A job may name its own id and url. GATHER is the milliseconds for which fetches and completions are gathered.
import { createHmac, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { Agent, request } from 'node:https'
import { createSecureContext } from 'node:tls'
import { Logger, makeWorkerUtils, run } from 'graphile-worker'
import { begins, connectionString, data, pool, serve } from './peer.mjs'

const logger = new Logger(() => () => {})
const utils = await makeWorkerUtils({ connectionString, logger })
await utils.migrate()

const { POST_TO, JOBS = 24, GATHER = 0 } = process.env
const [urls, gather] = [POST_TO?.split(' '), Number(GATHER)]
// Otherwise each new connection would read the root certificates again.
const agent = new Agent({ keepAlive: true, maxFreeSockets: Number(JOBS), secureContext: createSecureContext() })
let posted = 0

async function bench (job) {
  begins(job)
  if (!POST_TO) return
  const [id, text] = [job.id ?? randomUUID(), JSON.stringify(job)]
  const sent = request(job.url ?? urls[posted++ % urls.length], { agent, method: 'POST' })
  sent.setHeader('webhook-id', id)
  sent.setHeader('webhook-signature', createHmac('sha256', 'key').update(id).update(text).digest('base64'))
  const [answer] = await once(sent.end(text), 'response')
  await once(answer.resume(), 'end')
}

const worker = {
  connectionString,
  concurrentJobs: Number(JOBS),
  maxPoolSize: 25,
  localQueue: {
    size: POST_TO ? 1000 : 5000,
    ...(gather && { refetchDelay: { durationMs: gather, threshold: 1000, maxAbortThreshold: 5000 } })
  },
  completeJobBatchDelay: gather,
  failJobBatchDelay: 0
}

await serve({
  async fill (count) {
    await pool.query(
      `select count(*) from graphile_worker.add_jobs(array(
         select json_populate_record(null::graphile_worker.job_spec, json_build_object('identifier', 'bench', 'payload', $2::json))
           from generate_series(1, $1)))`,
      [count, JSON.stringify(data)])
  },
  add: (payload) => utils.addJob('bench', payload),
  work: () => run({ preset: { worker }, logger, noHandleSignals: true, taskList: { bench } }),
  async left () {
    const { rows } = await pool.query('select exists (select from graphile_worker._private_jobs) as left')
    return rows[0].left
  }
})
