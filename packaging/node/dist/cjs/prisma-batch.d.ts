/**
 * Stops a call that stands in Prisma's `$transaction([...])`. Prisma's own queries wait until they are awaited, but a
 * call starts by itself. So Prisma would refuse the array, and the call would commit alone.
 */
import { type Connection } from "./drivers.js";
/** Starts `call`. Its statement is not sent if the promise reaches Prisma's array before the caller awaits anything. */
export declare function outsideBatch<T>(connection: Connection, call: (connection: Connection) => Promise<T>): Promise<T>;
