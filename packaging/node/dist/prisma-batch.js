/**
 * Stops a call that stands in Prisma's `$transaction([...])`. Prisma's own queries wait until they are awaited, but a
 * call starts by itself. So Prisma would refuse the array, and the call would commit alone.
 */
import { isPool, isPrisma } from "./drivers.js";
const INSTEAD = "Use $transaction(async (tx) => { ... }) with recorder.on(tx).";
/** Starts `call`. Its statement is not sent if the promise reaches Prisma's array before the caller awaits anything. */
export function outsideBatch(connection, call) {
    if (!isPrisma(connection)) {
        return call(connection);
    }
    let state = "waiting";
    const gate = {
        ...(isPool(connection) && { $connect: true }),
        async $queryRawUnsafe(statement, ...parameters) {
            await Promise.resolve();
            if (state === "stopped") {
                throw new TypeError(`Nothing was recorded, because a call cannot be part of $transaction([...]). ${INSTEAD}`);
            }
            state = "sent";
            return await connection.$queryRawUnsafe(statement, ...parameters);
        },
    };
    const result = call(gate);
    // Prisma calls this for each element with its tag. It must not throw, or Prisma would not reach the later elements.
    const requestTransaction = () => {
        if (state === "sent") {
            return result.then(() => {
                throw new TypeError(`The call was recorded by itself, before it reached $transaction([...]). ${INSTEAD}`);
            });
        }
        state = "stopped";
        return result;
    };
    return Object.defineProperties(result, {
        [Symbol.toStringTag]: { value: "PrismaPromise" },
        requestTransaction: { value: requestTransaction },
    });
}
