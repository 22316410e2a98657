/** The adapter: all that differs between the drivers. It knows them by their methods, so the package imports none. */

type Parameters = (string | null)[];

/** Also TypeORM, which returns the rows themselves. */
interface Pg {
  query(statement: string, parameters: Parameters): PromiseLike<{ rows: unknown[] } | unknown[]>;
}
interface PostgresJs {
  unsafe(statement: string, parameters: Parameters): PromiseLike<unknown>;
}
interface Prisma {
  $queryRawUnsafe(statement: string, ...parameters: Parameters): PromiseLike<unknown>;
}
interface Drizzle {
  execute(query: string | { getSQL(): unknown }): PromiseLike<unknown>;
  /** Drizzle for MySQL has `execute` too, but not this. */
  refreshMaterializedView(view: never): unknown;
}
interface Kysely {
  withoutPlugins(): { executeQuery(query: object): PromiseLike<unknown> };
}
interface Knex {
  raw(statement: string, parameters: Parameters): PromiseLike<unknown>;
  queryBuilder(): unknown;
}

/**
 * A pool, client or transaction of pg, postgres.js, Drizzle, Kysely, Knex, TypeORM or Prisma. For another driver, write
 * a `query` like that of pg, which returns the rows or `{ rows }`. Each parameter is a string or null. Create that
 * function once, because each new one costs a statement that tests it.
 */
export type Connection = Pg | PostgresJs | Prisma | Drizzle | Kysely | Knex;

type Work<C> = (transaction: C) => Promise<void>;

const DRIVERS = "pg, postgres.js, Drizzle, Kysely, Knex, TypeORM or Prisma";

/** The functions `query` that have returned a row. */
const proven = new WeakSet<object>();

/** Runs a statement that has each of `$1`, `$2` and so on once, in that order. Returns the driver's answer. */
export async function query(connection: Connection, statement: string, parameters: Parameters = []): Promise<unknown> {
  // Prisma comes first, because a model may be called `query` or `unsafe`.
  if (isPrisma(connection)) {
    return await connection.$queryRawUnsafe(statement, ...parameters);
  }
  if (has<PostgresJs>(connection, "unsafe")) {
    return await connection.unsafe(statement, parameters);
  }
  if (has<Pg>(connection, "query")) {
    return await connection.query(statement, parameters);
  }
  if (has<Drizzle>(connection, "execute", "refreshMaterializedView")) {
    // Drizzle takes parameters only in its class SQL, and asks that for nothing but `toQuery`.
    return await connection.execute({ getSQL: () => ({ toQuery: () => ({ sql: statement, params: parameters }) }) });
  }
  if (has<Kysely>(connection, "withoutPlugins")) {
    // This is what `CompiledQuery.raw` returns. A plugin could parse the result or rename its keys.
    const node = { kind: "RawNode", sqlFragments: [statement], parameters: [] };
    const compiled = { sql: statement, parameters, query: node, queryId: { queryId: "postrider" } };
    return await connection.withoutPlugins().executeQuery(compiled);
  }
  if (has<Knex>(connection, "raw", "queryBuilder")) {
    return await connection.raw(statement.replace(/\$\d+/g, "?"), parameters);
  }
  throw new TypeError(`This is not a connection. Pass a pool, client or transaction of ${DRIVERS}.`);
}

/** Runs a statement that returns one text. */
export async function textFrom(connection: Connection, statement: string, parameters: Parameters): Promise<string> {
  const answer = await query(connection, statement, parameters);
  const rows = Array.isArray(answer) ? answer : (answer as { rows?: unknown[] } | undefined)?.rows;
  // By position, because a driver can be told to rename columns.
  const [text] = Object.values(rows?.[0] ?? {});
  if (typeof text !== "string") {
    throw new TypeError(
      "The connection did not return its row. Make its `query` return the rows, or { rows } as pg does.",
    );
  }
  if (has<Pg>(connection, "query")) {
    proven.add(connection.query);
  }
  return text;
}

/** Whether the host has written this connection's `query`, and it has not returned a row yet. */
export function isUnproven(connection: Connection): boolean {
  const marks = ["escapeLiteral", "totalCount", "@instanceof", "unsafe", "$queryRawUnsafe"];
  return has<Pg>(connection, "query") && !marks.some((name) => name in connection) && !proven.has(connection.query);
}

/** Runs `work` in a transaction on one connection of the pool. An error rolls it back. */
export async function transaction<C extends Connection>(pool: C, work: Work<C>): Promise<void> {
  if (has<{ $transaction(work: Work<C>): Promise<void> }>(pool, "$transaction")) {
    return pool.$transaction(work);
  }
  if (has<{ begin(work: Work<C>): Promise<void> }>(pool, "begin")) {
    return pool.begin(work);
  }
  if (has<Kysely & { transaction(): { execute(work: Work<C>): Promise<void> } }>(pool, "withoutPlugins")) {
    return pool.transaction().execute(work);
  }
  // TypeORM's `connect` lends no client.
  const isTypeOrm = "@instanceof" in Object(pool);
  if (!isTypeOrm && has<Lender<C>>(pool, "connect")) {
    return onOneClient(pool, work);
  }
  if (has<{ transaction(work: Work<C>): Promise<void> }>(pool, "transaction")) {
    return pool.transaction(work);
  }
  throw new TypeError(`This connection cannot begin a transaction. Pass a pool of ${DRIVERS}.`);
}

interface Lender<C> {
  connect(): Promise<C & NodeJS.EventEmitter & { release(): void }>;
}

async function onOneClient<C extends Connection>(pool: Lender<C>, work: Work<C>): Promise<void> {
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

/** Whether it has a method that runs statements in any of the drivers. */
export function isConnection(value: unknown): value is Connection {
  const methods = ["$queryRawUnsafe", "unsafe", "query", "execute", "withoutPlugins", "raw"];
  return methods.some((method) => has<Record<string, unknown>>(value, method));
}

export function isPrisma(connection: Connection): connection is Prisma {
  return has<Prisma>(connection, "$queryRawUnsafe");
}

function has<T>(value: unknown, ...methods: (keyof T)[]): value is T {
  return methods.every((method) => typeof (value as T | undefined)?.[method] === "function");
}
