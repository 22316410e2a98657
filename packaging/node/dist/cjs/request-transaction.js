"use strict";
/** The transaction that the logouts of one request share with the provider's adapter. */
Object.defineProperty(exports, "__esModule", { value: true });
exports.RequestTransaction = void 0;
const promises_1 = require("node:timers/promises");
const drivers_js_1 = require("./drivers.js");
/** Rolls back a transaction that has to make room for a statement of its own request. */
class InTheWay extends Error {
}
/**
 * A request must never wait for the pool while it holds a connection: if enough requests do that at once, all of them
 * wait for ever. So the transaction begins only when the request has nothing else under way.
 */
class RequestTransaction {
    #pool;
    #underWay = new Set();
    #hasLentPool = false;
    #open;
    #last = Promise.resolve();
    constructor(pool) {
        this.#pool = pool;
    }
    /** The transaction once it has begun, and the pool until then. */
    get connection() {
        this.#hasLentPool = true;
        return this.#open?.connection ?? this.#pool;
    }
    /** Keeps the transaction from beginning until `work` has ended, because that may need the pool or take long. */
    beginsAfter(work) {
        const ended = Promise.allSettled([work]).then(() => this.#underWay.delete(ended));
        this.#underWay.add(ended);
        return work;
    }
    /** Runs `work` in the transaction, after all earlier work. */
    run(work) {
        const done = this.#last.then(() => (this.#open ? work(this.#open.connection) : this.#beginWith(work)));
        this.#last = done.catch(() => { });
        return done;
    }
    async end(commit) {
        // A caller may not have waited for its logout.
        await this.#last;
        const open = this.#open;
        this.#open = undefined;
        await open?.end(commit);
    }
    async #beginWith(work) {
        // Only a further statement of the request causes a further round.
        for (;;) {
            do {
                await Promise.all(this.#underWay);
                // The provider goes from one client's look-up to the next without a turn of the event loop.
                await (0, promises_1.setImmediate)();
            } while (this.#underWay.size > 0);
            try {
                return await this.#begin(work);
            }
            catch (error) {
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
    #begin(work) {
        this.#hasLentPool = false;
        return new Promise((begun, failed) => {
            const ended = (0, drivers_js_1.transaction)(this.#pool, async (connection) => {
                await work(connection);
                if (this.#hasLentPool || this.#underWay.size > 0) {
                    throw new InTheWay();
                }
                const commits = await new Promise((decide) => {
                    const end = (commit) => {
                        decide(commit);
                        return commit ? ended : ended.catch(() => { });
                    };
                    this.#open = { connection, end };
                    begun();
                });
                if (!commits) {
                    throw new Error("The request failed.");
                }
                // If the adapter has hidden an error, PostgreSQL would answer the commit with a rollback, and no error.
                await (0, drivers_js_1.query)(connection, "select 1");
            });
            ended.catch(failed);
        });
    }
}
exports.RequestTransaction = RequestTransaction;
