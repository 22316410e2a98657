// Runs a transaction of each library in the manual's table. try_tarball.py puts the manual's own examples in place of
// their comments.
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

// The manual: Transactions

{
  const [pool, name] = [new Pool(settings), "pg"];
  // The manual: pg
  await pool.end();
}
{
  const [sql, name] = [postgres(settings), "postgres-js"];
  await sql.begin(async (tx) => {
    await tx`insert into users (name) values (${name})`;
    await recorder.on(tx).sendMail(welcome(name));
  });
  await sql.end();
}
{
  const [db, users, name] = [drizzle(new Pool(settings)), pgTable("users", { name: text() }), "drizzle"];
  await db.transaction(async (tx) => {
    await tx.insert(users).values({ name });
    await recorder.on(tx).sendMail(welcome(name));
  });
  await db.$client.end();
}
{
  const dialect = new PostgresDialect({ pool: new Pool(settings) });
  const [db, name] = [new Kysely<{ users: { name: string } }>({ dialect }), "kysely"];
  await db.transaction().execute(async (tx) => {
    await tx.insertInto("users").values({ name }).execute();
    await recorder.on(tx).sendMail(welcome(name));
  });
  await db.destroy();
}
{
  const [knex, name] = [createKnex({ client: "pg", connection: settings }), "knex"];
  await knex.transaction(async (tx) => {
    await tx("users").insert({ name });
    await recorder.on(tx).sendMail(welcome(name));
  });
  await knex.destroy();
}
{
  const User = new EntitySchema<{ name: string }>({
    name: "users",
    columns: { name: { type: "text", primary: true } },
  });
  const [dataSource, name] = [new DataSource({ type: "postgres", extra: settings, entities: [User] }), "typeorm"];
  await dataSource.initialize();
  await dataSource.transaction(async (manager) => {
    await manager.insert(User, { name });
    await recorder.on(manager).sendMail(welcome(name));
  });
  await dataSource.destroy();
}
{
  const [prisma, name] = [await prismaClient("newest", settings), "prisma"];
  // The manual: Prisma
  await prisma.$disconnect();
}
