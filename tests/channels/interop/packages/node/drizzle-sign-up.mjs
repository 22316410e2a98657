// Creates better-auth's tables, and signs up through a copy of drizzle-auth.mjs.

import { getMigrations } from "better-auth/db/migration";
import { auth, db } from "./auth.mjs";

await (await getMigrations({ ...auth.options, database: db.$client })).runMigrations();
await auth.api.signUpEmail({ body: { name: "Ada", email: "ada@club.test", password: "correct horse" } });
process.exit();
