/** The adapter: all that differs between the drivers. It knows them by their methods, so the package imports none. */
type Parameters = (string | null)[];
/** Also TypeORM, which returns the rows themselves. */
interface Pg {
    query(statement: string, parameters: Parameters): PromiseLike<{
        rows: unknown[];
    } | unknown[]>;
}
interface PostgresJs {
    unsafe(statement: string, parameters: Parameters): PromiseLike<unknown>;
}
interface Prisma {
    $queryRawUnsafe(statement: string, ...parameters: Parameters): PromiseLike<unknown>;
}
interface Drizzle {
    execute(query: string | {
        getSQL(): unknown;
    }): PromiseLike<unknown>;
    /** Drizzle for MySQL has `execute` too, but not this. */
    refreshMaterializedView(view: never): unknown;
}
interface Kysely {
    withoutPlugins(): {
        executeQuery(query: object): PromiseLike<unknown>;
    };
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
/** Runs a statement that has each of `$1`, `$2` and so on once, in that order. Returns the driver's answer. */
export declare function query(connection: Connection, statement: string, parameters?: Parameters): Promise<unknown>;
/** Runs a statement that returns one text. */
export declare function textFrom(connection: Connection, statement: string, parameters: Parameters): Promise<string>;
/** Whether the host has written this connection's `query`, and it has not returned a row yet. */
export declare function isUnproven(connection: Connection): boolean;
/** Runs `work` in a transaction on one connection of the pool. An error rolls it back. */
export declare function transaction<C extends Connection>(pool: C, work: Work<C>): Promise<void>;
/** Whether each statement on this connection is a transaction of its own. False if that is not certain. */
export declare function isPool(connection: Connection): boolean;
/** Whether it has a method that runs statements in any of the drivers. */
export declare function isConnection(value: unknown): value is Connection;
export declare function isPrisma(connection: Connection): connection is Prisma;
export {};
