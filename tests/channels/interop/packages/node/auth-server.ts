// Serves better-auth with the settings in the module that the argument names, and prints its URL.

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { getMigrations } from "better-auth/db/migration";
import { toNodeHandler } from "better-auth/node";

const server = createServer().listen(0, "127.0.0.1");
await once(server, "listening");
process.env.BETTER_AUTH_URL = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
process.env.BETTER_AUTH_SECRET = "known only to this application, 0123456789";

// The first line of the output is the URL.
console.log = console.error;
const { auth, db } = await import(process.argv[2]);
await (await getMigrations({ ...auth.options, database: db?.$client ?? auth.options.database })).runMigrations();
server.on("request", toNodeHandler(auth));
process.stdout.write(`${process.env.BETTER_AUTH_URL}\n`);
process.stdin.on("end", () => process.exit()).resume();
