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
    await between(client, "begin", work, "commit", "rollback");
  } finally {
    client.off("error", ignore);
    client.release();
  }
}

/** Runs `work` so that its error leaves the transaction usable. Calls on one transaction must not overlap. */
export async function savepoint<C extends Connection>(transaction: C, work: Work<C>): Promise<void> {
  if (has<{ savepoint(work: Work<C>): Promise<void> }>(transaction, "savepoint")) {
    return transaction.savepoint(work);
  }
  return between(transaction, "savepoint postrider", work, "release postrider", "rollback to postrider");
}

async function between<C extends Connection>(
  connection: C,
  begin: string,
  work: Work<C>,
  commit: string,
  rollback: string,
): Promise<void> {
  await query(connection, begin);
  try {
    await work(connection);
  } catch (error) {
    // If the rollback fails too, the connection is gone, and the first error says why.
    await query(connection, rollback).catch(() => {});
    throw error;
  }
  await query(connection, commit);
}

function has<T>(value: unknown, method: keyof T): value is T {
  return typeof (value as T | undefined)?.[method] === "function";
}
