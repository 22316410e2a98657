// The transport, in the oldest and the newest nodemailer and in Auth.js. try_tarball.py reads the mail that is left.

import assert from "node:assert/strict";
import { after, describe, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { Auth, skipCSRFCheck } from "@auth/core";
import type { Adapter, VerificationToken } from "@auth/core/adapters";
import Nodemailer from "@auth/core/providers/nodemailer";
import newest from "newest-nodemailer";
import type { Transporter } from "nodemailer";
import { Pool, type PoolClient } from "pg";
import { Recorder, SealKey } from "postrider";
import { mailTransport, type RecordedInfo, type Transport } from "postrider/nodemailer";
import { recordedMail } from "postrider/testing";

const pool = new Pool({ connectionString: process.env.DATABASE_URL, max: 2, connectionTimeoutMillis: 30_000 });
after(() => pool.end());
const sealKey = SealKey.fromFile(".postrider/seal.key");
const recorder = new Recorder(pool, { sealKey });
const waiting = async (to: string) => (await recordedMail(pool, { sealKey, to })).length;

async function ending(end: "commit" | "rollback", work: (client: PoolClient) => Promise<unknown>): Promise<void> {
  const client = await pool.connect();
  await client.query("begin");
  await work(client).finally(() => client.query(end).finally(() => client.release()));
}

const oldest = (await import("oldest-nodemailer" as string)).default;
const RELEASES: Record<string, (transport: Transport) => Transporter<RecordedInfo>> = {
  oldest: (transport) => oldest.createTransport(transport),
  // The call checks the transport against the types that this release brings.
  newest: (transport) => newest.createTransport(transport) as never,
};

for (const [release, createTransport] of Object.entries(RELEASES)) {
  describe(`nodemailer, ${release}`, { timeout: 90_000 }, () => {
    const transporter = createTransport(mailTransport(recorder, { maxAge: 600 }));
    const at = (name: string) => `${name}.${release}@club.test`;
    const mail = (name: string, own: object = {}) => ({ to: at(name), subject: "Hi", text: "contract-42", ...own });

    test("a commit sends to every kind of recipient, with the attachment", () =>
      ending("commit", async (transaction) => {
        const attachments = [{ filename: "bytes.bin", content: Buffer.from([0, 13, 10, 255]) }];
        const people = { from: "Bücher <no-reply@example.com>", cc: `Zoë <${at("cc")}>`, bcc: at("bcc") };
        const info = await transporter.sendMail(mail("to", { ...people, attachments, postrider: { transaction } }));
        assert.deepEqual([info.accepted, info.rejected], [["to", "cc", "bcc"].map(at), []]);
        const recorded = await recordedMail(transaction, { sealKey, to: at("cc") });
        assert.deepEqual([recorded[0].id, await waiting(at("cc"))], [info.ids[1], 0]);
        assert.ok(String(recorded[0].mime).includes(`Message-ID: ${info.messageId}`));
      }));

    test("a rollback sends nothing, and a message's options replace those of the transport", async () => {
      await ending("rollback", async (transaction) => {
        const ageOf = async (postrider: object) => {
          const { ids } = await transporter.sendMail(mail("undone", { postrider: { transaction, ...postrider } }));
          const age = "round(extract(epoch from expires_at - due_at))::int as age";
          return (await transaction.query(`select ${age} from postrider.deliveries where id = $1`, ids)).rows[0].age;
        };
        assert.deepEqual([await ageOf({}), await ageOf({ maxAge: 60 })], [600, 60]);
        await createTransport(mailTransport(recorder.on(transaction))).sendMail(mail("undone"));
      });
      assert.equal(await waiting(at("undone")), 0);
    });

    test("a mail that is still being composed is not recorded after its transaction has rolled back", async () => {
      let late: Promise<void> | undefined;
      await ending("rollback", async (transaction) => {
        const own = createTransport(mailTransport(recorder.on(transaction)));
        late = assert.rejects(own.sendMail(mail("late")), /Nothing was recorded/);
      });
      await late;
      assert.equal(await waiting(at("late")), 0);
    });

    test("a transport can be for bulk mail, and a message can replace another and have a reference", () =>
      ending("rollback", async (transaction) => {
        const news = createTransport(mailTransport(recorder.on(transaction), { bulk: true }));
        const bcc = Array.from({ length: 150 }, (_, number) => at(`reader${number}`));
        assert.equal(new Set((await news.sendMail(mail("news", { bcc }))).ids).size, 151);
        for (const reference of ["first", "second"]) {
          await transporter.sendMail(
            mail("news", { postrider: { transaction, dedupKey: "a", replace: true, reference } }),
          );
        }
        const recorded = await recordedMail(transaction, { sealKey, to: at("news") });
        assert.deepEqual(
          recorded.flatMap(({ channel, reference }) => [channel, reference]),
          ["announcement", undefined, "email", "second"],
        );
      }));

    test("Reply-To does not become the sender", () =>
      ending("rollback", async (transaction) => {
        await transporter.sendMail(mail("reply", { replyTo: "visitor@else.test", postrider: { transaction } }));
        assert.equal((await recordedMail(transaction, { sealKey, to: at("reply") }))[0].sender, undefined);
      }));

    test("a call that throws has recorded nothing", async () => {
      for (const [mistake, error] of [
        [{ attachments: [{ path: "missing.pdf" }] }, /ENOENT/],
        [{ attachments: [{ content: Buffer.alloc(13_000_000) }] }, /the message has \d+ bytes/],
        [{ to: undefined }, /1 to 100 recipients/],
        [{ postrider: { maxage: 1 } }, /has no maxage/],
        [{ postrider: { transaction: {} } }, /not a connection/],
        [{ postrider: { transaction: undefined } }, /not a connection/],
      ] as const) {
        await assert.rejects(transporter.sendMail(mail("refused", mistake)), error);
      }
      assert.equal(await waiting(at("refused")), 0);
    });

    test("fifty calls at once on a pool of two finish", async () => {
      const send = (transaction: PoolClient) => transporter.sendMail(mail("many", { postrider: { transaction } }));
      await Promise.all(Array.from({ length: 50 }, () => ending("commit", send)));
      const many = "delete from postrider.deliveries where payload #>> '{message,address}' = $1";
      assert.equal((await pool.query(many, [at("many")])).rowCount, 50);
    });

    test("verify asks the database", async () => {
      assert.equal(await transporter.verify(), true);
      const broken = createTransport(mailTransport(recorder.on({} as never)));
      assert.match(String(await new Promise((done) => broken.verify(done))), /not a connection/);
    });
  });
}

test("the manual's examples run, and the link that Auth.js mails signs its user in", async (context) => {
  const log = context.mock.method(console, "log", () => {});
  const { providers, end } = await import("./manual-nodemailer.js");
  assert.equal(log.mock.calls.map((call) => `${call.arguments.join(" ")}\n`).join(""), process.env.TEST_SHOWN);
  const user = { id: "1", email: "authjs@club.test", emailVerified: null };
  const tokens: VerificationToken[] = [];
  const adapter: Adapter = {
    getUser: () => user,
    getUserByEmail: () => user,
    updateUser: () => user,
    createVerificationToken: (token) => void tokens.push(token),
    useVerificationToken: ({ token }) => tokens.find((each) => each.token === token) ?? null,
  };
  const config = { providers, adapter, secret: "made up", basePath: "/auth", trustHost: true, skipCSRFCheck } as const;
  const ask = (request: Request) => Auth(request, { ...config, session: { strategy: "jwt" } });
  const body = new URLSearchParams({ email: user.email });
  await ask(new Request("http://shop.test/auth/signin/nodemailer", { method: "POST", body })).finally(end);

  const [{ mime }] = await recordedMail(pool, { sealKey, to: user.email });
  const text = String(mime)
    .replace(/=\r?\n/g, "")
    .replaceAll("=3D", "=");
  const answer = await ask(new Request(text.match(/http:\/\/shop.test\/auth\/callback\S+/)?.[0] as string));
  assert.match(answer.headers.getSetCookie().join(), /authjs.session-token=\w/);
});

test("Auth.js logs a refused mail, without its link", async (context) => {
  const providers = [Nodemailer({ server: mailTransport(recorder), from: "a@example.com, b@example.com" })];
  const nothing = () => null;
  const adapter = { getUserByEmail: nothing, createVerificationToken: nothing, useVerificationToken: nothing };
  const config = { providers, adapter, secret: "made up", basePath: "/auth", trustHost: true, skipCSRFCheck } as const;
  const body = new URLSearchParams({ email: "refused@club.test" });
  const request = new Request("http://shop.test/auth/signin/nodemailer", { method: "POST", body });
  // Auth.js hashes its token before it awaits the mail, and on a busy machine the refusal is quicker than the hash.
  const digest = crypto.subtle.digest.bind(crypto.subtle);
  context.mock.method(crypto.subtle, "digest", (name: string, data: Uint8Array<ArrayBuffer>) =>
    setTimeout(200).then(() => digest(name, data)),
  );
  const write = context.mock.method(process.stderr, "write", () => true);
  await Auth(request, { ...config, session: { strategy: "jwt" } });
  const log = write.mock.calls.map((call) => call.arguments[0]).join("");
  assert.match(log, /postrider: the header From/);
  assert.doesNotMatch(log, /token=/);
});
