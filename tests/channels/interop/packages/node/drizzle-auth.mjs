// The quick start's settings on Drizzle: the recorder has the same `db` as better-auth.

import { betterAuth } from "better-auth";
import { drizzleAdapter } from "better-auth/adapters/drizzle";
import { emailOTP, magicLink } from "better-auth/plugins";
import { drizzle } from "drizzle-orm/node-postgres";
import { Recorder } from "postrider";
import { mailHooks } from "postrider/better-auth";
import * as schema from "./schema.mjs";

export const db = drizzle({ connection: { connectionString: process.env.DATABASE_URL }, schema });
const { sendResetPassword, sendVerificationEmail, sendVerificationOTP, sendMagicLink } = mailHooks(new Recorder(db));
export const auth = betterAuth({
  database: drizzleAdapter(db, { provider: "pg", transaction: true }),
  emailAndPassword: { enabled: true, requireEmailVerification: true, sendResetPassword },
  emailVerification: { sendVerificationEmail },
  plugins: [emailOTP({ sendVerificationOTP }), magicLink({ sendMagicLink })],
});
