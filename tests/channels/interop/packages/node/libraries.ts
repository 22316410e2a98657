// Opens each database library with a pool of two. tests/peers/package.json has the oldest releases under other names.

import { Client, Pool } from "pg";
import type { Connection } from "postrider";
import { prismaClient } from "./prisma.js";

/** One library. Its statements go through its own interface, and not through Postrider. */
export interface Library<T = Connection> {
  pool: Connection;
  transaction(work: (transaction: T) => Promise<unknown>): PromiseLike<unknown>;
  addUser(transaction: T, name: string): PromiseLike<unknown>;
  /** Parts of the library that could be mistaken for a connection. */
  others: unknown[];
  end(): PromiseLike<unknown>;
}

const connectionString = process.env.DATABASE_URL;
const { host, port, user, password, database } = new Client({ connectionString });
// The deadline turns a pool that has run dry into an error.
export const settings = { host, port, user, password, database, max: 2, connectionTimeoutMillis: 30_000 };

const load = (release: string, name: string) => import(release === "oldest" ? `oldest-${name}` : name);
const INSERT = "insert into users values ($1)";

// biome-ignore lint/suspicious/noExplicitAny: a module whose name is computed has no types
type Open = (release: string) => Promise<Library<any>>;

async function drizzleOn(release: string, driver: string, client: { end(): Promise<unknown> }): ReturnType<Open> {
  const { drizzle } = await load(release, `drizzle-orm/${driver}`);
  const { pgTable, text } = await load(release, "drizzle-orm/pg-core");
  const [db, users] = [drizzle(client), pgTable("users", { name: text() })];
  return {
    pool: db,
    transaction: (work) => db.transaction(work),
    addUser: (transaction, name) => transaction.insert(users).values({ name }),
    others: [db.select().from(users), db.query, users],
    end: () => client.end(),
  };
}

async function typeorm(release: string) {
  const { DataSource, EntitySchema } = await load(release, "typeorm");
  const entities = [new EntitySchema({ name: "users", columns: { name: { type: "text", primary: true } } })];
  const source = await new DataSource({ type: "postgres", extra: settings, entities }).initialize();
  return { source, pool: source, others: [source.createQueryBuilder(), source.driver], end: () => source.destroy() };
}

export const LIBRARIES: Record<string, Open> = {
  async pg(release) {
    const pool = new (await load(release, "pg")).default.Pool(settings);
    return {
      pool,
      async transaction(work) {
        const client = await pool.connect();
        try {
          await client.query("begin");
          await work(client);
          await client.query("commit");
        } catch (error) {
          await client.query("rollback");
          throw error;
        } finally {
          client.release();
        }
      },
      addUser: (client, name) => client.query(INSERT, [name]),
      others: [pool.options],
      end: () => pool.end(),
    };
  },
  async "postgres-js"(release) {
    const { default: postgres } = await load(release, "postgres");
    const sql = postgres({ ...settings, transform: postgres.pascal });
    return {
      pool: sql,
      transaction: (work) => sql.begin(work),
      addUser: (transaction, name) => transaction`insert into users values (${name})`,
      others: [sql`select`, postgres],
      end: () => sql.end(),
    };
  },
  "drizzle-pg": (release) => drizzleOn(release, "node-postgres", new Pool(settings)),
  "drizzle-postgres-js": async (release) =>
    drizzleOn(release, "postgres-js", (await load(release, "postgres")).default(settings)),
  async kysely(release) {
    const { CamelCasePlugin, Kysely, ParseJSONResultsPlugin, PostgresDialect } = await load(release, "kysely");
    const plugins = [new ParseJSONResultsPlugin(), new CamelCasePlugin()];
    const db = new Kysely({ dialect: new PostgresDialect({ pool: new Pool(settings) }), plugins });
    return {
      pool: db,
      transaction: (work) => db.transaction().execute(work),
      addUser: (transaction, name) => transaction.insertInto("users").values({ name }).execute(),
      others: [db.transaction(), db.selectFrom("users")],
      end: () => db.destroy(),
    };
  },
  async knex(release) {
    const knex = (await load(release, "knex")).default({
      client: "pg",
      connection: settings,
      pool: { min: 0, max: 2 },
    });
    return {
      pool: knex,
      transaction: (work) => knex.transaction(work),
      addUser: (transaction, name) => transaction("users").insert({ name }),
      others: [knex("users"), knex.schema, knex.transactionProvider()],
      end: () => knex.destroy(),
    };
  },
  async typeorm(release) {
    const { source, ...rest } = await typeorm(release);
    return {
      ...rest,
      transaction: (work) => source.transaction(work),
      addUser: (manager, name) => manager.insert("users", { name }),
    };
  },
  async "typeorm-runner"(release) {
    const { source, ...rest } = await typeorm(release);
    return {
      ...rest,
      pool: source.manager,
      async transaction(work) {
        const runner = source.createQueryRunner();
        try {
          await runner.startTransaction();
          await work(runner);
          await runner.commitTransaction();
        } catch (error) {
          await runner.rollbackTransaction();
          throw error;
        } finally {
          await runner.release();
        }
      },
      addUser: (runner, name) => runner.query(INSERT, [name]),
    };
  },
  async prisma(release) {
    const prisma = await prismaClient(release, settings);
    return {
      pool: prisma,
      transaction: (work) => prisma.$transaction(work),
      addUser: (transaction, name) => transaction.user.create({ data: { name } }),
      others: [prisma.user],
      end: () => prisma.$disconnect(),
    };
  },
};
