"use strict";
/** The adapter: all that differs between the drivers. It knows them by their methods, so the package imports none. */
Object.defineProperty(exports, "__esModule", { value: true });
exports.query = query;
exports.textFrom = textFrom;
exports.isUnproven = isUnproven;
exports.transaction = transaction;
exports.isPool = isPool;
exports.isConnection = isConnection;
exports.isPrisma = isPrisma;
const DRIVERS = "pg, postgres.js, Drizzle, Kysely, Knex, TypeORM or Prisma";
/** The functions `query` that have returned a row. */
const proven = new WeakSet();
/** Runs a statement that has each of `$1`, `$2` and so on once, in that order. Returns the driver's answer. */
async function query(connection, statement, parameters = []) {
    // Prisma comes first, because a model may be called `query` or `unsafe`.
    if (isPrisma(connection)) {
        return await connection.$queryRawUnsafe(statement, ...parameters);
    }
    if (has(connection, "unsafe")) {
        return await connection.unsafe(statement, parameters);
    }
    if (has(connection, "query")) {
        return await connection.query(statement, parameters);
    }
    if (has(connection, "execute", "refreshMaterializedView")) {
        // Drizzle takes parameters only in its class SQL, and asks that for nothing but `toQuery`.
        return await connection.execute({ getSQL: () => ({ toQuery: () => ({ sql: statement, params: parameters }) }) });
    }
    if (has(connection, "withoutPlugins")) {
        // This is what `CompiledQuery.raw` returns. A plugin could parse the result or rename its keys.
        const node = { kind: "RawNode", sqlFragments: [statement], parameters: [] };
        const compiled = { sql: statement, parameters, query: node, queryId: { queryId: "postrider" } };
        return await connection.withoutPlugins().executeQuery(compiled);
    }
    if (has(connection, "raw", "queryBuilder")) {
        return await connection.raw(statement.replace(/\$\d+/g, "?"), parameters);
    }
    throw new TypeError(`This is not a connection. Pass a pool, client or transaction of ${DRIVERS}.`);
}
/** Runs a statement that returns one text. */
async function textFrom(connection, statement, parameters) {
    const answer = await query(connection, statement, parameters);
    const rows = Array.isArray(answer) ? answer : answer?.rows;
    // By position, because a driver can be told to rename columns.
    const [text] = Object.values(rows?.[0] ?? {});
    if (typeof text !== "string") {
        throw new TypeError("The connection did not return its row. Make its `query` return the rows, or { rows } as pg does.");
    }
    if (has(connection, "query")) {
        proven.add(connection.query);
    }
    return text;
}
/** Whether the host has written this connection's `query`, and it has not returned a row yet. */
function isUnproven(connection) {
    const marks = ["escapeLiteral", "totalCount", "@instanceof", "unsafe", "$queryRawUnsafe"];
    return has(connection, "query") && !marks.some((name) => name in connection) && !proven.has(connection.query);
}
/** Runs `work` in a transaction on one connection of the pool. An error rolls it back. */
async function transaction(pool, work) {
    if (has(pool, "$transaction")) {
        return pool.$transaction(work);
    }
    if (has(pool, "begin")) {
        return pool.begin(work);
    }
    if (has(pool, "withoutPlugins")) {
        return pool.transaction().execute(work);
    }
    // TypeORM's `connect` lends no client.
    const isTypeOrm = "@instanceof" in Object(pool);
    if (!isTypeOrm && has(pool, "connect")) {
        return onOneClient(pool, work);
    }
    if (has(pool, "transaction")) {
        return pool.transaction(work);
    }
    throw new TypeError(`This connection cannot begin a transaction. Pass a pool of ${DRIVERS}.`);
}
async function onOneClient(pool, work) {
    const client = await pool.connect();
    // Without a listener, pg ends the process if the connection breaks. The next statement reports that too.
    const ignore = () => { };
    client.on("error", ignore);
    try {
        await query(client, "begin");
        await work(client);
        await query(client, "commit");
    }
    catch (error) {
        // If the rollback fails too, the connection is gone, and the first error says why.
        await query(client, "rollback").catch(() => { });
        throw error;
    }
    finally {
        client.off("error", ignore);
        client.release();
    }
}
/** Whether each statement on this connection is a transaction of its own. False if that is not certain. */
function isPool(connection) {
    const hasAll = (...names) => names.every((name) => name in Object(connection));
    return hasAll("totalCount", "connect") || hasAll("unsafe", "begin", "end") || hasAll("$queryRawUnsafe", "$connect");
}
/** Whether it has a method that runs statements in any of the drivers. */
function isConnection(value) {
    const methods = ["$queryRawUnsafe", "unsafe", "query", "execute", "withoutPlugins", "raw"];
    return methods.some((method) => has(value, method));
}
function isPrisma(connection) {
    return has(connection, "$queryRawUnsafe");
}
function has(value, ...methods) {
    return methods.every((method) => typeof value?.[method] === "function");
}
