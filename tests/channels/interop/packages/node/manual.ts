// Runs the examples of the manual's page on transactions. try_tarball.py puts each one in place of its comment.
// biome-ignore-all lint/correctness/noUnusedVariables: the examples use them

import { drizzle } from "drizzle-orm/node-postgres";
import { pgTable, text } from "drizzle-orm/pg-core";
import createKnex from "knex";
import { Kysely, PostgresDialect } from "kysely";
import { Pool } from "pg";
import postgres from "postgres";
import { DataSource, EntitySchema } from "typeorm";
import { settings } from "./libraries.js";
import { prismaClient } from "./prisma.js";

const pool = new Pool(settings);
// The manual: Set up
await pool.end();

{
  const [pool, name] = [new Pool(settings), "pg"];
  // The manual: pg
  await pool.end();
}
{
  const [sql, name] = [postgres(settings), "postgres-js"];
  // The manual: postgres.js
  await sql.end();
}
{
  const [db, users, name] = [drizzle(new Pool(settings)), pgTable("users", { name: text() }), "drizzle"];
  // The manual: Drizzle
  await db.$client.end();
}
{
  const dialect = new PostgresDialect({ pool: new Pool(settings) });
  const [db, name] = [new Kysely<{ users: { name: string } }>({ dialect }), "kysely"];
  // The manual: Kysely
  await db.destroy();
}
{
  const [knex, name] = [createKnex({ client: "pg", connection: settings }), "knex"];
  // The manual: Knex
  await knex.destroy();
}
{
  const User = new EntitySchema<{ name: string }>({
    name: "users",
    columns: { name: { type: "text", primary: true } },
  });
  const [dataSource, name] = [new DataSource({ type: "postgres", extra: settings, entities: [User] }), "typeorm"];
  await dataSource.initialize();
  // The manual: TypeORM
  await dataSource.destroy();
}
{
  const [prisma, name] = [await prismaClient("newest", settings), "prisma"];
  // The manual: Prisma
  await prisma.$disconnect();
}
