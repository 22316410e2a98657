// The common part of the peers: reads orders and writes answers, one JSON value a line, for benches/figures/process.rs.
import { createInterface } from 'node:readline'
import pg from 'pg'

const [, , url, payload] = process.argv
export const connectionString = url
export const data = JSON.parse(payload)
export const pool = new pg.Pool({ connectionString: url, max: 8 })

const ORDER_TIMEOUT_MS = 120_000

const now = () => performance.timeOrigin + performance.now()
const sleep = (milliseconds) => new Promise((resolve) => setTimeout(resolve, milliseconds))

/** The jobs that were started. */
const begun = { count: 0, first: 0, at: new Map() }

export function begins (job) {
  if (begun.count++ === 0) begun.first = now()
  if (job.sent !== undefined) begun.at.set(job.sent, now())
}

/** `peer` has fill(count), add(data), work(), and left(), which says whether the database has unfinished jobs. */
export async function serve (peer) {
  const answer = (value) => console.log(JSON.stringify(value))
  answer(null)
  for await (const line of createInterface({ input: process.stdin })) {
    const { Fill, Drain, PickUp } = JSON.parse(line)
    const deadline = setTimeout(() => {
      console.error(`${process.argv[1]}: ${line} timed out with ${begun.count} jobs started`)
      process.exit(1)
    }, ORDER_TIMEOUT_MS)
    if (line === '"Work"') answer(await peer.work().then(() => null))
    if (Fill) answer(await peer.fill(Fill).then(() => null))
    if (Drain) answer(await drain(peer, Drain))
    if (PickUp) answer(await pickUp(peer, PickUp))
    clearTimeout(deadline)
  }
  process.exit(0)
}

/** Jobs a second, from the start of the first until the database has no unfinished one. */
async function drain (peer, count) {
  await peer.work()
  while (begun.count < count) await sleep(5)
  for (;;) {
    // Read the clock before the query, because the query's own time is not the peer's.
    const elapsed = now() - begun.first
    if (!await peer.left()) return count / elapsed * 1000
    await sleep(5)
  }
}

/** Adds jobs at random moments. Returns the milliseconds from each commit to the job's start. */
async function pickUp (peer, { per_second: perSecond, seconds }) {
  await peer.work()
  await sleep(1000)
  const committed = new Map()
  const adding = []
  const until = now() + seconds * 1000
  for (let sent = 0; now() < until; sent++) {
    await sleep(2000 / perSecond * Math.random())
    adding.push(peer.add({ ...data, sent }).then(() => committed.set(sent, now())))
  }
  await Promise.all(adding)
  while (begun.at.size < committed.size) await sleep(50)
  return [...committed].map(([sent, at]) => begun.at.get(sent) - at)
}
