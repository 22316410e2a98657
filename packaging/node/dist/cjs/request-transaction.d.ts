/** The transaction that the logouts of one request share with the provider's adapter. */
import { type Connection } from "./drivers.js";
type Work<C> = (connection: C) => Promise<void>;
/**
 * A request must never wait for the pool while it holds a connection: if enough requests do that at once, all of them
 * wait for ever. So the transaction begins only when the request has nothing else under way.
 */
export declare class RequestTransaction<C extends Connection> {
    #private;
    constructor(pool: C);
    /** The transaction once it has begun, and the pool until then. */
    get connection(): C;
    /** Keeps the transaction from beginning until `work` has ended, because that may need the pool or take long. */
    beginsAfter<T>(work: Promise<T>): Promise<T>;
    /** Runs `work` in the transaction, after all earlier work. */
    run(work: Work<C>): Promise<void>;
    end(commit: boolean): Promise<void>;
}
export {};
