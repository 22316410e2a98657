// Sealed and unsealed content get the verdicts that all languages share. Mail with JavaScript's own values stays, sealed,
// with the address content.N@club.test. try_tarball.py checks that it arrives.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, test } from "node:test";
import { runInNewContext } from "node:vm";
import { Client, Pool } from "pg";
import { type Mail, Recorder, SealKey } from "postrider";
import { recordedMail } from "postrider/testing";

const client = new Client({ connectionString: process.env.DATABASE_URL });
await client.connect();
after(() => client.end());
const sealKey = SealKey.fromFile(".postrider/seal.key");
const recorder = new Recorder(client, { sealKey });

type File = { filename: string; content: string; content_type?: string; content_id?: string };
type Vector = { reply_to?: string; mime?: string; attachments?: File[] };
const written = readFileSync(process.env.TEST_VERDICTS as string, "utf8");
const VECTORS = JSON.parse(written.replace(/«(.+?)\*(\d+)»/g, (_, text, times) => text.repeat(+times)));

const TEXT = "Your code is contract-42";
const plain = (own: object = {}) => ({ to: "content@club.test", subject: "Hi", text: TEXT, ...own });
const join = (fields: object) => ({ template: "join", fields });
const HALF_AN_EMOJI = "😀".slice(0, 1);

async function rolledBack(work: () => Promise<void>): Promise<void> {
  await client.query("begin");
  await work().finally(() => client.query("rollback"));
}

/** The errors of a vector: sealed, and in clear. */
async function verdicts({ reply_to: replyTo, mime, attachments, ...same }: Vector): Promise<(string | undefined)[]> {
  const files = attachments?.map(({ filename, content, content_type: contentType, content_id: contentId }) => {
    return { filename, content: Buffer.from(content, "base64"), contentType, contentId };
  });
  const latin1 = mime === undefined ? mime : Buffer.from(mime).toString("latin1").replaceAll("\xef\xbf\xbd", "\xff");
  const bytes = latin1 === undefined ? latin1 : Buffer.from(latin1, "latin1");
  const mail = { to: "content@club.test", ...same, replyTo, mime: bytes, attachments: files };
  const calls = await Promise.allSettled([true, false].map((seal) => recorder.sendMail({ ...mail, seal })));
  return calls.map((call) => (call.status === "rejected" ? `${call.reason.code} ${call.reason.message}` : undefined));
}

test("sealed and unsealed content get the verdicts of the vectors", () =>
  rolledBack(async () => {
    await client.query(process.env.TEST_REPLICA as string);
    const replies = (addresses: string[]) => addresses.map((reply_to) => ({ subject: "a", text: "b", reply_to }));
    for (const mail of [...VECTORS.accepted, ...replies(VECTORS.addresses)]) {
      assert.deepEqual(await verdicts(mail), [undefined, undefined], JSON.stringify(mail));
    }
    for (const mail of VECTORS.only_sealed) {
      assert.deepEqual((await verdicts(mail)).map(Boolean), [false, true], JSON.stringify(mail));
    }
    const refused = { ...VECTORS.refused, "not an e-mail address": replies(VECTORS.no_addresses) };
    for (const [words, mails] of Object.entries<Vector[]>(refused)) {
      for (const mail of mails) {
        for (const verdict of await verdicts(mail)) {
          assert.ok(verdict?.startsWith("22") && verdict.includes(words), `${JSON.stringify(mail)}: ${verdict}`);
        }
      }
    }
  }));

test("values that only JavaScript has are sent", async () => {
  const mails = [
    plain({ subject: 493817, html: 7, template: null }),
    plain({ text: `${TEXT} ${HALF_AN_EMOJI}`, attachments: [{ filename: HALF_AN_EMOJI, content: "Grüße" }] }),
    plain({ headers: { "X-Tenant": "Grüße", "X-None": undefined } }),
    join({ name: undefined }),
    join({ name: HALF_AN_EMOJI, [HALF_AN_EMOJI]: 7n }),
    { template: "alert", fields: { handle: "a", page: "https://a.test", title: "b", text: TEXT, at: new Date() } },
    { template: "alert", fields: { handle: "a", page: "https://a.test", title: "b", text: TEXT, at: "2031-01-02" } },
  ];
  for (const [index, mail] of mails.entries()) {
    await rolledBack(async () => void (await recorder.sendMail({ ...mail, to: "a@club.test", seal: false } as Mail)));
    await recorder.sendMail({ ...mail, to: `content.${index}@club.test` } as Mail);
  }
});

test("the database sees only the shape of sealed fields, and nothing of a sealed author", async (context) => {
  const query = context.mock.method(client, "query");
  await rolledBack(async () => {
    await recorder.sendMail({ to: "a@club.test", ...join({ name: ["xyzzy", 4.5, true, null] }) } as Mail);
    await recorder.sendMail({ to: "a@club.test", mime: "From: Xyzzy <xyzzy@b.test>\n\nxyzzy" });
  });
  const sent = query.mock.calls.flatMap((call) => (call.arguments as unknown[])[1]);
  assert.ok(sent.includes('{"name":["",0,false,null]}') && !JSON.stringify(sent).includes("@b.test"));
});

test("ten megabytes are recorded and read back, sealed or not", async () => {
  const content = Buffer.alloc(10_000_000, Buffer.of(0, 13, 10, 255, 7));
  const attachments = [{ filename: "Grüße.png", content, contentType: "image/png", contentId: "logo" }];
  for (const seal of [true, false]) {
    await rolledBack(async () => {
      await recorder.sendMail(plain({ attachments, reference: 7, seal }));
      const [mail] = await recordedMail(client, { sealKey, to: "content@club.test" });
      assert.deepEqual([mail.text, mail.reference, mail.channel], [TEXT, "7", "email"]);
      assert.deepEqual(mail.attachments, attachments);
    });
  }
});

test("over 16 MiB, and an attachment of nodemailer, are refused before any statement", async (context) => {
  const query = context.mock.method(client, "query");
  const attachments = [{ filename: "a", content: Buffer.alloc(12 * 2 ** 20 + 3) }];
  for (const mail of [plain({ attachments }), { to: "a@b", mime: Buffer.alloc(2 ** 24 + 1) }]) {
    for (const seal of [true, false]) {
      await assert.rejects(recorder.sendMail({ ...mail, seal }), { code: "54000", hint: /at most 16777216/ });
    }
  }
  const to = Array.from({ length: 20_000 }, (_, number) => `${number}@club.test`);
  await assert.rejects(recorder.sendMail(plain({ to, text: "a".repeat(1e6) })), { hint: /at most 13400 recipients/ });
  await assert.rejects(recorder.sendMail(plain({ attachments: [{ filename: "a", path: "a" }] })), /nodemailer/);
  assert.equal(query.mock.callCount(), 0);
});

test("a string is labelled as UTF-8, and bytes keep the charset that their caller names", async () => {
  await rolledBack(async () => {
    const [to, contentType] = ["charset@club.test", "text/csv; charset=windows-1252"];
    const attachments = ["ü", Buffer.from("ü", "latin1")].map((content) => ({ filename: "a", contentType, content }));
    await recorder.sendMail(plain({ to, attachments }));
    const [mail] = await recordedMail(client, { sealKey, to });
    const types = mail.attachments?.map((file) => file.contentType);
    assert.deepEqual(types, ["text/csv; charset=utf-8", contentType]);
  });
});

const MANY = Array.from({ length: 201 }, (_, number) => `many.${999 - number}@club.test`);

test("any number of recipients get one mail each, in their order", async () => {
  for (const options of [{}, { seal: false }, { dedupKey: "news", bulk: true }]) {
    await rolledBack(async () => {
      const ids = await recorder.sendMail(plain({ to: [...MANY, `Ada <${MANY[0]}>`], ...options }));
      const mails = (await recordedMail(client, { sealKey })).filter(({ to }) => MANY.includes(to));
      const addresses = ids.map((id) => mails.find((mail) => mail.id === id)?.to);
      assert.deepEqual([addresses, mails.length], [[...MANY, MANY[0]], MANY.length]);
      assert.ok(mails.every(({ channel }) => channel === (options.bulk ? "announcement" : "email")));
    });
  }
});

test("a call on the pool that fails after its first hundred has recorded nothing", async (context) => {
  const pool = new Pool({ connectionString: process.env.DATABASE_URL, lock_timeout: 100 });
  context.after(() => pool.end());
  await assert.rejects(recorder.on(pool).sendMail(plain({ to: [...MANY, "eve"] })), /number 202/);
  await rolledBack(async () => {
    // This transaction keeps the key that comes last.
    await recorder.sendMail(plain({ to: MANY[0], dedupKey: "news" }));
    await assert.rejects(recorder.on(pool).sendMail(plain({ to: MANY, dedupKey: "news" })), { code: "55P03" });
  });
  assert.deepEqual(await recordedMail(pool, { sealKey, to: MANY[200] }), []);
});

/** Records a mail, and reads it back before the rollback. */
async function recordedOnce(own: object) {
  await client.query("begin");
  try {
    await recorder.sendMail(plain({ to: "once@club.test", ...own }));
    return (await recordedMail(client, { sealKey, to: "once@club.test" }))[0];
  } finally {
    await client.query("rollback");
  }
}

test("bytes of another realm are bytes, as under Jest", async () => {
  const content = runInNewContext("new Uint8Array([104, 105])");
  const mail = await recordedOnce({ attachments: [{ filename: "a.txt", content }] });
  assert.equal(String(mail?.attachments?.[0]?.content), "hi");
});

test("a link ends before the punctuation of its sentence", async () => {
  const links = ["https://a.test/confirm?token=Zq71", "https://a.test/Mill_(building)", "http://a.test/?ids[]=1"];
  const text = links.map((link) => `Open ${link}. Or (${link}), <${link}>, “${link}”! ${link}\u2069`).join("\n");
  const expected = links.flatMap((link) => Array(5).fill(link));
  assert.deepEqual((await recordedOnce({ text }))?.links, expected);
});

test("half an emoji is replaced in JSON, and a backslash stays", async () => {
  const half = "Great 👍".slice(0, 7);
  assert.equal(await recorder.sendWebhook({ owner: "nobody", type: "note.added", data: { [half]: half } }), 0);
  const mail = await recordedOnce({ headers: { "X-Note": `${half} 👍 \\ud83d` }, seal: false });
  assert.deepEqual(mail?.headers, { "X-Note": "Great \ufffd 👍 \\ud83d" });
});
