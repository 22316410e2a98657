/** The transaction that the logouts of one request share with the provider's adapter. */

import { setImmediate } from "node:timers/promises";
import { type Connection, query, transaction } from "./drivers.js";

type Work<C> = (connection: C) => Promise<void>;

/** Rolls back a transaction that has to make room for a statement of its own request. */
class InTheWay extends Error {}

/**
 * A request must never wait for the pool while it holds a connection: if enough requests do that at once, all of them
 * wait for ever. So the transaction begins only when the request has nothing else under way.
 */
export class RequestTransaction<C extends Connection> {
  readonly #pool: C;
  readonly #underWay = new Set<Promise<unknown>>();
  #hasLentPool = false;
  #open: { connection: C; end(commit: boolean): Promise<void> } | undefined;
  #last: Promise<unknown> = Promise.resolve();

  constructor(pool: C) {
    this.#pool = pool;
  }

  /** The transaction once it has begun, and the pool until then. */
  get connection(): C {
    this.#hasLentPool = true;
    return this.#open?.connection ?? this.#pool;
  }

  /** Keeps the transaction from beginning until `work` has ended, because that may need the pool or take long. */
  beginsAfter<T>(work: Promise<T>): Promise<T> {
    const ended: Promise<unknown> = Promise.allSettled([work]).then(() => this.#underWay.delete(ended));
    this.#underWay.add(ended);
    return work;
  }

  /** Runs `work` in the transaction, after all earlier work. */
  run(work: Work<C>): Promise<void> {
    const done = this.#last.then(() => (this.#open ? work(this.#open.connection) : this.#beginWith(work)));
    this.#last = done.catch(() => {});
    return done;
  }

  async end(commit: boolean): Promise<void> {
    // A caller may not have waited for its logout.
    await this.#last;
    const open = this.#open;
    this.#open = undefined;
    await open?.end(commit);
  }

  async #beginWith(work: Work<C>): Promise<void> {
    // Only a further statement of the request causes a further round.
    for (;;) {
      do {
        await Promise.all(this.#underWay);
        // The provider goes from one client's look-up to the next without a turn of the event loop.
        await setImmediate();
      } while (this.#underWay.size > 0);
      try {
        return await this.#begin(work);
      } catch (error) {
        if (!(error instanceof InTheWay)) {
          throw error;
        }
      }
    }
  }

  /**
   * The adapter gets the transaction only after the first work has succeeded. So a missing schema or privilege rolls back
   * nothing of the adapter's, and no savepoint is needed.
   */
  #begin(work: Work<C>): Promise<void> {
    this.#hasLentPool = false;
    return new Promise((begun, failed) => {
      const ended = transaction(this.#pool, async (connection) => {
        await work(connection);
        if (this.#hasLentPool || this.#underWay.size > 0) {
          throw new InTheWay();
        }
        const commits = await new Promise<boolean>((decide) => {
          const end = (commit: boolean): Promise<void> => {
            decide(commit);
            return commit ? ended : ended.catch(() => {});
          };
          this.#open = { connection, end };
          begun();
        });
        if (!commits) {
          throw new Error("The request failed.");
        }
        // If the adapter has hidden an error, PostgreSQL would answer the commit with a rollback, and no error.
        await query(connection, "select 1");
      });
      ended.catch(failed);
    });
  }
}
