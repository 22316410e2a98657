// An application may load one entry point with `require` and another with `import`.

import { createRequire } from "node:module";
import nodemailer from "nodemailer";
import { Pool } from "pg";
import { SealError, SealKey } from "postrider";
import { mailTransport } from "postrider/nodemailer";

const { Recorder, SealError: Required } = createRequire(import.meta.url)("postrider");
console.log(Required === SealError ? "one copy" : "two copies");
const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const transporter = nodemailer.createTransport(mailTransport(new Recorder(pool, { sealKey: SealKey.fromEnv() })));
console.log((await transporter.sendMail({ to: "mixed@example.com", subject: "a", text: "b" })).ids.length);
await pool.end();
