// pg-boss with its shortest polling interval, and in batches. A worker fetches one batch in each interval, so the
// batches must be large: these settings allow 40,000 jobs a second. Raise BATCH if the rate comes close.
import PgBoss from 'pg-boss'
import { begins, connectionString, data, pool, serve } from './peer.mjs'

const boss = new PgBoss({ connectionString })
boss.on('error', (error) => console.error(error))
await boss.start()
await boss.createQueue('bench')

const batchSize = Number(process.env.BATCH ?? 5000)
const workers = Number(process.env.WORKERS ?? 4)

await serve({
  async fill (count) {
    for (let left = count; left > 0; left -= 10000) {
      await boss.insert(Array.from({ length: Math.min(left, 10000) }, () => ({ name: 'bench', data })))
    }
  },
  add: (payload) => boss.send('bench', payload),
  async work () {
    for (let worker = 0; worker < workers; worker++) {
      await boss.work('bench', { batchSize, pollingIntervalSeconds: 0.5 }, async (jobs) => {
        for (const job of jobs) begins(job.data)
      })
    }
  },
  async left () {
    const { rows } = await pool.query(
      "select exists (select from pgboss.job where name = 'bench' and state < 'completed') as left")
    return rows[0].left
  }
})
