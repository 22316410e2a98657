// Each entry point has its types and its code when TypeScript emits `require`.

import { Pool } from "pg";
import { Recorder } from "postrider";
import { mailHooks } from "postrider/better-auth";
import { mailTransport } from "postrider/nodemailer";
import { Logouts } from "postrider/oidc-provider";
import { recordedMail } from "postrider/testing";

async function main(to: string): Promise<void> {
  const pool = new Pool({ connectionString: process.env.DATABASE_URL });
  const recorder = new Recorder(new Logouts(pool).connection);
  await mailTransport(recorder).verify();
  await mailHooks(recorder).sendMagicLink({ email: to, url: "https://shop.example/7" });
  const [mail] = await recordedMail(pool, { to });
  // @ts-expect-error: without the package's types, this would pass.
  mail.links satisfies number;
  console.log(mail.links.join());
  await pool.end();
}

main(process.argv[2]);
