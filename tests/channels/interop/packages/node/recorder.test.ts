// The recorder on pg, postgres.js and a connection in the shape of Prisma's, and the seal.

import assert from "node:assert/strict";
import crypto from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { after, mock, test } from "node:test";
import { Client, Pool, type PoolClient } from "pg";
import postgres from "postgres";
import { type Connection, type Mail, Recorder, SealKey } from "postrider";
import { mailHooks } from "postrider/better-auth";
import { Logouts, type Provider } from "postrider/oidc-provider";
import { recordedMail } from "postrider/testing";

const connectionString = process.env.DATABASE_URL;
const pool = new Pool({ connectionString });
const { host, port, user, password, database } = new Client({ connectionString });
const sql = postgres({ host, port, user, password, database });
after(() => Promise.all([pool.end(), sql.end()]));

const sealKey = SealKey.fromFile(".postrider/seal.key");
const recorder = new Recorder(pool, { sealKey });
const MIME = Buffer.from("From: post@shop.example\r\nSubject: Hi\r\n\r\n$1 \\x00\r\n");

async function rolledBack(work: (client: PoolClient) => Promise<void>): Promise<void> {
  const client = await pool.connect();
  await client.query("begin");
  try {
    await work(client);
  } finally {
    await client.query("rollback");
    client.release();
  }
}

async function recordEverything(
  connection: Connection,
  rows: (query: string) => PromiseLike<unknown[]>,
): Promise<void> {
  const has = async (condition: string): Promise<void> =>
    assert.equal((await rows(`select id from postrider.deliveries where ${condition}`)).length, 1, condition);
  const last = async () => (await recordedMail(connection, { sealKey })).at(-1);
  const own = recorder.on(connection);

  const to = ['"Zoë, \\"Z\\" {1}" <zoe@club.test>', "bob@club.test"];
  const parts = {
    subject: "Grüße",
    text: "https://a.test/$1",
    html: "<b>",
    replyTo: "a@b.test",
    headers: { "X-A": "b" },
  };
  for (const seal of [undefined, false]) {
    const ids = await own.sendMail({ to, sender: "Bücher <post@shop.example>", seal, ...parts });
    const mail = (await recordedMail(connection, { sealKey, to: "zoe@club.test" })).at(-1);
    assert.deepEqual(mail, { ...mail, ...parts, id: ids[0], links: [parts.text] });
    await has(`id = '${ids[1]}' and payload -> 'message' ? 'sealed' = ${seal !== false}`);
    await own.sendMail({ to, mime: MIME, seal });
    assert.deepEqual((await last())?.mime, MIME);
    await own.sendMail({ to, template: "invite", fields: { by: 7n }, language: "de", seal });
    const invitation = await last();
    assert.deepEqual(invitation, { ...invitation, template: "invite", fields: { by: "7" }, language: "de" });
  }

  const once = {
    to: "ada@club.test",
    subject: "a",
    text: "b",
    account: 9n,
    maxAge: 300,
    delay: 90.5,
    dedupKey: "once",
  };
  const [id] = await own.sendMail(once);
  assert.deepEqual(await own.sendMail(once), [id]);
  await has("subject = '9' and round(extract(epoch from expires_at - due_at) - 0.4) = 209");
  const [result, ...others] = await own.results([id, crypto.randomUUID()]);
  const pending = { id, channel: "email", status: "pending", attempts: 0, lastError: null, endedAt: null };
  assert.deepEqual([result, others], [{ ...pending, owner: result.owner, createdAt: new Date(+result.createdAt) }, []]);
  assert.deepEqual(await own.erase({ account: 9, channels: ["own"] }), { erased: 1, remaining: 0 });
  assert.deepEqual(await own.results([]), []);

  assert.equal(await own.sendWebhook({ owner: 42, type: "a.b", data: [{ at: new Date(0) }] }), 1);
  const [hook] = await own.lastDeliveryIds();
  await has(`id = '${hook}' and payload -> 'data' = '[{"at": "1970-01-01T00:00:00.000Z"}]'`);
  await own.sendWebhook({ owner: 42, type: "a.b", data: {}, reference: "invoice 7" });
  await has("metadata ->> 'reference' = 'invoice 7'");
  assert.equal(await own.logOut({ subject: 7, session: "s1" }), 1);
  await has(`payload @> '{"sub": "7", "sid": "s1"}'`);
  const told = await own.logOutClient({ client: "own", uri: "https://127.0.0.1:9/", session: 8, algorithm: "ES256" });
  await has(`id = '${told}' and owner = 'own' and payload @> '{"sid": "8", "algorithm": "ES256"}'`);
  assert.equal(await own.tellStreams({ event: "session-revoked", subject: 7, details: { by: "admin" } }), 1);
  await has("payload #>> '{event,session_revoked,by}' = 'admin'");

  const ada = { id: 7, userName: "ada", address: "ada@club.test", givenName: "Ada", familyName: "L", language: "de" };
  assert.deepEqual([await own.putAccount(ada), await own.putAccount({ ...ada, active: true })], [true, false]);
  const bare = { id: 7, userName: "ada" };
  const changes = [{ active: false }, {}, { givenName: null }, { familyName: undefined }, { language: null }];
  for (const [nth, change] of [...changes, { address: undefined }, { address: null }].entries()) {
    assert.equal(await own.putAccount({ ...bare, ...change }), nth % 2 === 0, JSON.stringify(change));
  }
  assert.deepEqual([await own.setAnnouncements(7, false), await own.setAnnouncements(7, false)], [true, false]);
  assert.deepEqual([await own.wantsAnnouncements(7), await own.wantsAnnouncements(8)], [false, null]);
  assert.ok((await own.putGroup(3, "staff")) && (await own.putMember(3, 7)) && (await own.removeMember(3, 7)));
  assert.ok((await own.removeGroup(3)) && (await own.removeAccount(7)));
  assert.deepEqual(await recordedMail(pool), [], "nothing has committed");
}

test("an unknown option is refused by its name, before any statement runs", async () => {
  const unused = { query: () => assert.fail("a statement ran") };
  const own = new Recorder(unused);
  const calls: Record<string, (more: object) => unknown> = {
    sendWebhook: (more) => own.sendWebhook({ owner: 42, type: "a.b", data: {}, ...more }),
    logOut: (more) => own.logOut({ subject: 7, ...more }),
    logOutClient: (more) => own.logOutClient({ client: "own", uri: "https://127.0.0.1:9/", subject: 7, ...more }),
    tellStreams: (more) => own.tellStreams({ event: "account-disabled", subject: 7, ...more }),
    erase: (more) => own.erase({ account: 7, ...more }),
    putAccount: (more) => own.putAccount({ id: 7, userName: "ada", ...more }),
    Recorder: (more) => new Recorder(unused, more),
    mailHooks: (more) => mailHooks(own, more),
    recordedMail: (more) => recordedMail(unused, more),
  };
  for (const [name, call] of Object.entries(calls)) {
    const message = new RegExp(`^${name} has no option isActive. Pass only `);
    await assert.rejects(async () => call({ isActive: false }), { name: "TypeError", message });
  }
});

test("every call takes the values of JavaScript on pg", () =>
  rolledBack((client) => recordEverything(client, async (query) => (await client.query(query)).rows)));

test("every call takes the values of JavaScript on postgres.js", () => {
  const recording = sql.begin(async (transaction) => {
    await recordEverything(transaction, (query) => transaction.unsafe(query));
    throw new Error("roll back");
  });
  return assert.rejects(recording, /roll back/);
});

test("every call takes the values of JavaScript on raw queries like Prisma's", () =>
  rolledBack((client) => {
    const $queryRawUnsafe = async (query: string, ...values: unknown[]) => (await client.query(query, values)).rows;
    return recordEverything({ $queryRawUnsafe }, $queryRawUnsafe);
  }));

test("a kept plan passes the same arguments as the whole statement, also an explicit null", () =>
  rolledBack(async (client) => {
    let own = recorder.on(client);
    const to = "ada@club.test";
    const clear = { subject: "s", text: "t", html: "h", sender: "a@b.test", maxAge: 1, seal: false };
    const sealed = { mime: MIME, sender: "a@b.test", maxAge: 1, account: 2, reference: "r" };
    const rest = { dedupKey: "d", replace: true, traceparent: "p", delay: 3 };
    const template = { template: "invite", fields: { f: 4 }, language: "de" };
    const extras = { replyTo: "c@d.test", headers: { "X-A": "b" }, attachments: [{ filename: "a", content: MIME }] };
    const all = { ...clear, ...sealed, ...rest, ...template, ...extras };
    const mails = [
      { seal: false },
      { mime: MIME },
      clear,
      sealed,
      { ...sealed, ...rest },
      { ...clear, bulk: true },
      all,
    ];
    const calls = [
      ...mails.map((mail) => () => own.sendMail({ to, ...mail })),
      () => own.sendMail({ to, ...clear, sender: null as never }),
      () => own.sendWebhook({ owner: 42, type: "a.b", data: null }),
      () => own.sendWebhook({ owner: 42, type: "a.b", data: [], delay: 3, traceparent: "p", reference: "r" }),
      () => own.logOut({ session: "s" }),
      () => own.logOut({ subject: 7, session: "s", client: "c", traceparent: "p" }),
      () => own.logOutClient({ client: "c", uri: "u", subject: 7, session: "s", algorithm: "a", traceparent: "p" }),
    ];
    const withNull = ["delay", "bulk", "replace"].map((name) => () => own.sendMail({ to, ...clear, [name]: null }));
    const echo = (call: () => Promise<unknown>) =>
      call().then(
        () => assert.fail("the call was not refused"),
        ({ message, hint }: { message: string; hint: string }) => ({ message, hint }),
      );
    const echoes = async (each: (() => Promise<unknown>)[]) => {
      const echoed = [];
      for (const call of each) {
        echoed.push(await echo(call));
      }
      return echoed;
    };

    await client.query(readFileSync(process.env.TEST_ECHO as string, "utf8"));
    const kept = await echoes(calls);
    const nulls = await echoes(withNull);

    // A pool gets the whole statement. This one stays inside the test's transaction.
    const query = async (statement: string, parameters: unknown[]) => {
      await client.query("savepoint call");
      return client.query(statement, parameters).finally(() => client.query("rollback to call"));
    };
    own = recorder.on({ totalCount: 1, connect: null, query } as Connection);
    const whole = await echoes(calls);
    assert.deepEqual(new Set(whole.map(({ hint }) => hint)), new Set(["f"]));
    assert.deepEqual(
      kept,
      whole.map(({ message }) => ({ message, hint: "t" })),
    );
    assert.deepEqual(nulls, await echoes(withNull));
  }));

test("a schema that is too old or missing asks for a migration", () =>
  rolledBack(async (client) => {
    const send = () => recorder.on(client).sendMail({ to: "ada@club.test", subject: "a", text: "b" });
    const message = /too old.*`postrider migrate`/;

    await client.query("drop function postrider.call_with_texts");
    await assert.rejects(send(), { code: "42883", message, detail: /call_with_texts/ });
    await client.query("drop schema postrider, postrider_identity cascade");
    await assert.rejects(send(), { code: "3F000", message });
  }));

test("a mistake records nothing and says what to do", async () => {
  const mail = { to: "ada@club.test", subject: "a", text: "b" };
  await assert.rejects(new Recorder(pool).sendMail(mail), /sealKey/);
  await assert.rejects(new Recorder({} as Connection, { sealKey }).sendMail(mail), /not a connection/);
  await assert.rejects(recorder.sendMail({ ...mail, from: "a@b.test" } as Mail), /has no from.*postrider\/nodemailer/);
  await assert.rejects(recorder.sendMail({ ...mail, mime: MIME }), /combined with subject, text/);
  await assert.rejects(recorder.sendMail({ ...mail, to: "ada" }), { hint: /ada@example.com/ });
  assert.deepEqual(await recordedMail(pool), []);
});

test("a recorder without a connection records only through on", async () => {
  const mail = { to: "ada@club.test", mime: MIME };
  const unconnected = new Recorder({ sealKey });
  // @ts-expect-error: the types refuse it too.
  await assert.rejects(unconnected.sendMail(mail), /no connection.*recorder\.on\(transaction\)/);
  // @ts-expect-error: likewise.
  await assert.rejects(new Recorder().logOut({ subject: 7 }), /no connection/);
  // @ts-expect-error: likewise.
  assert.throws(() => mailHooks(unconnected), /recorder\.on\(pool\)/);
  await assert.rejects(unconnected.on(undefined as never).sendMail(mail), /not a connection/);

  await rolledBack(async (client) => {
    await unconnected.on(client).sendMail(mail);
    assert.deepEqual((await recordedMail(client, { sealKey }))[0].mime, MIME);
    await assert.rejects(recordedMail(client), /is sealed/);
  });
  assert.deepEqual(await recordedMail(pool), []);
});

test("a recorder with a connection is still a class that a host can extend", () => {
  class Own extends Recorder {}
  const all: Recorder[] = [new Own(pool), new Recorder(pool), new Recorder().on(pool)];
  assert.ok(all.every((each) => each instanceof Recorder));
});

test("the key none stores mail in clear, unless a key is set too", (context) =>
  rolledBack(async (client) => {
    const setKeys = (one = "", several = ""): void => {
      Object.assign(process.env, { POSTRIDER_SEAL_KEY: one, POSTRIDER_SEAL_KEYS: several });
    };
    context.after(() => delete process.env.POSTRIDER_SEAL_KEY && delete process.env.POSTRIDER_SEAL_KEYS);
    const isSealed = async (options = {}): Promise<boolean> => {
      const [id] = await new Recorder(options).on(client).sendMail({ to: "ada@club.test", mime: MIME });
      const sealed = "select from postrider.deliveries where id = $1 and payload -> 'message' ? 'sealed'";
      return (await client.query(sealed, [id])).rowCount === 1;
    };

    for (const variables of [["none"], [' "none"\n'], ["", "none"]]) {
      setKeys(...variables);
      assert.deepEqual([await isSealed(), await isSealed({ sealKey }), SealKey.fromEnv()], [false, true, undefined]);
    }
    setKeys(".postrider/seal.key", "none");
    assert.ok(await isSealed());
    for (const variables of [["none,.postrider/seal.key"], ["none", ".postrider/seal.key"]]) {
      setKeys(...variables);
      await assert.rejects(isSealed(), /a seal key is set too/);
    }
  }));

/** Records two mails around refused calls, all at once with a statement of the host. */
async function survivesMistakes(connection: Connection, run: (query: string) => PromiseLike<unknown>): Promise<void> {
  const send = (to: string, dedupKey?: string) => recorder.on(connection).sendMail({ to, mime: MIME, dedupKey });
  await run("create temporary table of_the_host (n int) on commit drop");
  const [first, refused, , withNull, last] = await Promise.allSettled([
    send("ada@club.test"),
    recorder.on(connection).sendMail({ to: ["eve@club.test", "eve"], mime: MIME }),
    run("insert into of_the_host values (1)"),
    send("eve@club.test", "a\0"),
    send("bob@club.test"),
  ]);
  assert.ok(first.status === "fulfilled" && last.status === "fulfilled");
  assert.ok(refused.status === "rejected" && withNull.status === "rejected");
  assert.deepEqual([refused.reason.code, withNull.reason.code], ["22023", "22021"]);
  assert.match(refused.reason.hint, /ada@example.com/);
  await run("select 1 / count(*) from of_the_host");
  const recorded = await recordedMail(connection, { sealKey });
  assert.deepEqual(recorded.map(({ to }) => to).sort(), ["ada@club.test", "bob@club.test"]);
}

test("a refused call leaves the transaction usable and undoes no other statement", async () => {
  await rolledBack((client) => survivesMistakes(client, (query) => client.query(query)));
  const recording = sql.begin(async (transaction) => {
    await survivesMistakes(transaction, (query) => transaction.unsafe(query));
    throw new Error("roll back");
  });
  await assert.rejects(recording, /roll back/);
});

test("calls that the host has not waited for are rolled back with its transaction", async () => {
  const calls: Promise<unknown>[] = [];
  await rolledBack(async (client) => {
    calls.push(...["ada", "bob"].map((name) => recorder.on(client).sendMail({ to: `${name}@club.test`, mime: MIME })));
  });
  await Promise.all(calls);
  assert.deepEqual(await recordedMail(pool), []);
});

test("the option customize replaces arguments of a hook's mail", () =>
  rolledBack(async (client) => {
    const hooks = mailHooks(recorder.on(client), {
      customize: ({ kind, fields }) => ({ subject: kind + fields.code, reference: "login" }),
    });
    await hooks.sendVerificationOTP({ email: "ada@club.test", otp: "123", type: "sign-in" });
    const [{ subject, reference }] = await recordedMail(client, { sealKey });
    assert.deepEqual([subject, reference], ["one_time_code123", "login"]);
  }));

test("each hook gives its mail a reference", () =>
  rolledBack(async (client) => {
    const [hooks, email, url] = [mailHooks(recorder.on(client)), "ada@club.test", "https://a.test"];
    const link = { user: { id: "7", email, name: "Ada" }, url };
    await hooks.sendVerificationEmail(link);
    await hooks.sendResetPassword(link);
    await hooks.sendVerificationOTP({ email, otp: "1", type: "sign-in" });
    await hooks.sendVerificationOTP({ email, otp: "2", type: "forget-password" });
    await hooks.sendMagicLink({ email, url });
    assert.deepEqual(
      (await recordedMail(client, { sealKey })).map(({ reference }) => reference),
      ["address verification", "password reset", "one-time code", "password reset", "sign-in link"],
    );
  }));

test("a new code replaces the waiting one of its type, and a new link does not", () =>
  rolledBack(async (client) => {
    const [hooks, email] = [mailHooks(recorder.on(client)), "ada@club.test"];
    for (const [otp, type] of Object.entries({ 111: "sign-in", 222: "forget-password", 333: "sign-in" })) {
      await hooks.sendVerificationOTP({ email, otp, type });
      await hooks.sendMagicLink({ email, url: "https://a.test" });
    }
    const codes = (await recordedMail(client, { sealKey })).map(({ text }) => text?.match(/\d+/)?.[0] ?? "link");
    assert.deepEqual(codes, ["link", "222", "link", "333", "link"]);
  }));

test("the variable has a key or a path, and a missing file is no key", async (context) => {
  context.after(() => delete process.env.POSTRIDER_SEAL_KEY);
  const fromEnv = (value: string): string | undefined => {
    process.env.POSTRIDER_SEAL_KEY = value;
    return SealKey.fromEnv()?.id;
  };
  for (const value of ["", "5eca".repeat(15), "/run/secrets/postrider/production/sealing/k0"]) {
    assert.throws(() => fromEnv(value), { message: /^(?!.*5eca).*POSTRIDER_SEAL_KEY/ });
  }
  const [text, padded] = [readFileSync(".postrider/seal.key", "utf8").trim(), Buffer.alloc(32).toString("base64")];
  assert.equal(fromEnv(padded), new SealKey(padded).id);
  for (const value of [text, ` "${text},${padded}"\n`, ".postrider/seal.key"]) {
    assert.equal(fromEnv(value), sealKey.id);
  }
  await rolledBack(async (client) => {
    await new Recorder(client).sendMail({ to: "ada@club.test", mime: MIME });
    assert.deepEqual((await recordedMail(client))[0].mime, MIME);
  });
});

test("on postgres.js too, logouts share a transaction with the adapter, and a refused one does not spoil it", async () => {
  const sentDirectly: string[] = [];
  class Application {
    readonly backchannelLogoutUri = "https://127.0.0.1:9/";
    constructor(readonly clientId: string) {}
    async backchannelLogout(sub: string): Promise<void> {
      sentDirectly.push(sub);
    }
  }
  class Claims {
    constructor(readonly available: { sub: string }) {}
    mask(): void {}
    result = async () => this.available;
  }
  const use = mock.fn<Provider["use"]>();
  const logouts = new Logouts(sql);
  logouts.attach({ Client: Application, Claims, use });
  const [middleware] = use.mock.calls[0].arguments;
  const recorded = "select subject from postrider.deliveries where owner = 'shared'";
  for (const [status, committed] of [
    [500, 0],
    [303, 1],
  ]) {
    await middleware({ status }, async () => {
      await Promise.all([new Application("").backchannelLogout("a"), new Application("shared").backchannelLogout("b")]);
      assert.deepEqual(
        [(await logouts.connection.unsafe(recorded)).length, (await sql.unsafe(recorded)).length],
        [1, 0],
      );
    });
    assert.equal((await sql`delete from postrider.deliveries where owner = 'shared'`).count, committed);
  }
  assert.deepEqual(sentDirectly, ["a", "a"]);
});

test("the vectors are sealed, and opened only with their recipients", () => {
  for (const vector of JSON.parse(readFileSync(process.env.TEST_VECTORS as string, "utf8")).vectors) {
    const { sender, recipients } = vector;
    const key = new SealKey(vector.secret);
    const [plaintext, sealed] = [Buffer.from(vector.plaintext), Buffer.from(vector.sealed, "hex")];
    const random = mock.method(crypto, "randomBytes", () => Buffer.from(vector.nonce, "hex"));
    syncBuiltinESMExports();
    assert.deepEqual(key.seal(plaintext, sender, recipients), sealed);
    random.mock.restore();
    syncBuiltinESMExports();
    assert.deepEqual([key.id, key.open(sealed, sender, recipients)], [vector.key_id, plaintext]);
    assert.notDeepEqual(key.seal(plaintext, sender, recipients), key.seal(plaintext, sender, recipients));
    assert.throws(() => key.open(sealed, sender, ["eve@club.test"]), /changed/);
    assert.throws(() => sealKey.open(sealed, sender, recipients), new RegExp(sealKey.id));
  }
});

test("a key is read however it was saved, and a damaged one is refused", () => {
  const secret = Buffer.from(Array.from({ length: 32 }, (_, index) => 224 + index));
  const [hex, base64] = [secret.toString("hex"), secret.toString("base64")];
  for (const text of [hex.toUpperCase(), base64, secret.toString("base64url")]) {
    const line = `\ufeff${text}\r\n`;
    for (const content of [Buffer.from(line), Buffer.from(line, "utf16le"), Buffer.from(line, "utf16le").swap16()]) {
      writeFileSync("saved.key", content);
      assert.equal(SealKey.fromFile("saved.key").id, new SealKey(hex).id);
    }
  }
  for (const text of ["", hex.slice(1), hex.slice(2), `${hex}\n${hex}`, `é${base64}`]) {
    writeFileSync("saved.key", text);
    assert.throws(() => SealKey.fromFile("saved.key"), /saved.key.*generate-secret/);
  }
  assert.throws(() => SealKey.fromFile("missing.key"), /missing.key/);
});

test("base64 without padding is a key unless it reads like a path", (context) => {
  const { keys, paths } = JSON.parse(readFileSync(process.env.TEST_UNPADDED as string, "utf8"));
  context.after(() => delete process.env.POSTRIDER_SEAL_KEY);
  for (const key of keys) {
    process.env.POSTRIDER_SEAL_KEY = key;
    assert.equal(SealKey.fromEnv()?.id, new SealKey(`${key}=`).id);
  }
  for (const path of paths) {
    process.env.POSTRIDER_SEAL_KEY = path;
    assert.throws(() => SealKey.fromEnv(), /Cannot read/);
  }
});

test("a key in place of its path is in no error, and a mistyped path is", () => {
  const { shown, hidden } = JSON.parse(readFileSync(process.env.TEST_SHOWN_PATHS as string, "utf8"));
  const failsWith = (path: string, name: string): void => {
    const isRight = (error: Error): boolean =>
      error.message.startsWith(`Cannot read the seal key ${name}`) && error.cause === undefined;
    assert.throws(() => SealKey.fromFile(path), isRight);
  };
  for (const path of shown) {
    failsWith(path, `${path}: `);
  }
  for (const secret of hidden) {
    failsWith(secret, "[hidden: give the path of a file, not the secret itself]: ");
  }
  failsWith(`${process.cwd()}/${hidden[0]}`, `${process.cwd()}/[hidden: `);
});
