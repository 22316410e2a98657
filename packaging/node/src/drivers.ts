/** The adapter: all that differs between pg, postgres.js and Prisma. */

type Parameters = (string | null)[];
type Rows = readonly { result: string }[];

interface Pg {
  query(statement: string, parameters: Parameters): PromiseLike<{ rows: unknown[] }>;
}
interface PostgresJs {
  unsafe(statement: string, parameters: Parameters): PromiseLike<unknown>;
}
interface Prisma {
  $queryRawUnsafe(statement: string, ...parameters: Parameters): PromiseLike<unknown>;
}

/** A pool, client or transaction of pg, postgres.js or Prisma. For another driver, write a `query` like that of pg. */
export type Connection = Pg | PostgresJs | Prisma;

type Work<C> = (transaction: C) => Promise<void>;

/** Runs a statement and returns its rows. */
export async function query(connection: Connection, statement: string, parameters: Parameters = []): Promise<Rows> {
  // Prisma comes first, because a model may be called `query` or `unsafe`.
  if (has<Prisma>(connection, "$queryRawUnsafe")) {
    return (await connection.$queryRawUnsafe(statement, ...parameters)) as Rows;
  }
  if (has<PostgresJs>(connection, "unsafe")) {
    return (await connection.unsafe(statement, parameters)) as Rows;
  }
  if (has<Pg>(connection, "query")) {
    return (await connection.query(statement, parameters)).rows as Rows;
  }
  throw new TypeError("This is not a connection. Pass a pool, client or transaction of pg, postgres.js or Prisma.");
}

/** Runs `work` in a transaction on one connection of the pool. An error rolls it back. */
export async function transaction<C extends Connection>(pool: C, work: Work<C>): Promise<void> {
  if (has<{ $transaction(work: Work<C>): Promise<void> }>(pool, "$transaction")) {
    return pool.$transaction(work);
  }
  if (has<{ begin(work: Work<C>): Promise<void> }>(pool, "begin")) {
    return pool.begin(work);
  }
  if (!has<{ connect(): Promise<C & NodeJS.EventEmitter & { release(): void }> }>(pool, "connect")) {
    throw new TypeError("This connection cannot begin a transaction. Pass a pool of pg, postgres.js or Prisma.");
  }
  const client = await pool.connect();
  // Without a listener, pg ends the process if the connection breaks. The next statement reports that too.
  const ignore = (): void => {};
  client.on("error", ignore);
  try {
    await query(client, "begin");
    await work(client);
    await query(client, "commit");
  } catch (error) {
    // If the rollback fails too, the connection is gone, and the first error says why.
    await query(client, "rollback").catch(() => {});
    throw error;
  } finally {
    client.off("error", ignore);
    client.release();
  }
}

/** Whether each statement on this connection is a transaction of its own. False if that is not certain. */
export function isPool(connection: Connection): boolean {
  const hasAll = (...names: string[]): boolean => names.every((name) => name in Object(connection));
  return hasAll("totalCount", "connect") || hasAll("unsafe", "begin", "end") || hasAll("$queryRawUnsafe", "$connect");
}

function has<T>(value: unknown, method: keyof T): value is T {
  return typeof (value as T | undefined)?.[method] === "function";
}
