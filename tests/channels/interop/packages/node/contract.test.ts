// One contract for every database library, in its oldest and its newest release. Each leaves one committed mail to
// LIBRARY.RELEASE@club.test. try_tarball.py checks that these arrive, and nothing else.

import assert from "node:assert/strict";
import { Socket } from "node:net";
import { PassThrough } from "node:stream";
import { after, before, describe, test } from "node:test";
import { createTransport } from "nodemailer";
import { Pool } from "pg";
import { type Connection, Recorder, SealKey } from "postrider";
import { mailTransport } from "postrider/nodemailer";
import { Logouts, type Provider } from "postrider/oidc-provider";
import { recordedMail } from "postrider/testing";
import { LIBRARIES, type Library, settings } from "./libraries.js";
import type { PrismaClient } from "./prisma.js";

const observer = new Pool(settings);
await observer.query("create table users (name text primary key)");
after(() => observer.end());
const sealKey = SealKey.fromFile(".postrider/seal.key");

// The marks are what the libraries would take for parameters.
const mail = (name: string) => ({ to: `${name}@club.test`, subject: "? $1 :a \\?", text: "Your code is contract-42" });
const ROLL_BACK = new Error("roll back");
const rollsBack = (work: PromiseLike<unknown>) => assert.rejects(async () => work, ROLL_BACK);

/** The numbers of committed users and mails with this name. */
async function committed(name: string): Promise<[number, number]> {
  const users = await observer.query("select from users where name = $1", [name]);
  return [users.rows.length, (await recordedMail(observer, { sealKey, to: `${name}@club.test` })).length];
}

async function forget(name: string): Promise<void> {
  await observer.query("delete from postrider.deliveries where payload #>> '{message,address}' = $1", [mail(name).to]);
}

/** Runs `work` as a request to oidc-provider that ends with this status, after one logout. */
async function signOut(logouts: Logouts<Connection>, status: number, work: () => PromiseLike<unknown>): Promise<void> {
  class Client {
    readonly clientId = "contract";
    readonly backchannelLogoutUri = "https://127.0.0.1:9/";
    async backchannelLogout(_sub: string): Promise<void> {
      assert.fail("the provider has to send the logout itself");
    }
  }
  class Claims {
    mask(): void {}
    result = async () => ({ sub: "ada" });
  }
  const middlewares: Parameters<Provider["use"]>[0][] = [];
  logouts.attach({ Client, Claims, use: (middleware) => middlewares.push(middleware) });
  await middlewares[0]({ status }, () => new Client().backchannelLogout("ada").then(work));
}

for (const release of ["oldest", "newest"]) {
  for (const [label, open] of Object.entries(LIBRARIES)) {
    describe(`${label}, ${release}`, { timeout: 90_000 }, () => {
      const own = `${label}.${release}`;
      let library: Library;
      let recorder: Recorder;
      before(async () => {
        library = await open(release);
        recorder = new Recorder(library.pool, { sealKey });
      });
      after(() => library.end());

      test("a commit sends", async () => {
        await library.transaction(async (transaction) => {
          await library.addUser(transaction, own);
          const ids = await recorder.on(transaction).sendMail(mail(own));
          const [result] = await recorder.on(transaction).results(ids);
          assert.deepEqual([[result.id], result.status, result.lastError], [ids, "pending", null]);
          assert.deepEqual(await committed(own), [0, 0]);
        });
        assert.deepEqual(await committed(own), [1, 1]);
      });

      test("a rollback sends nothing, also if the host has not waited for the call", async () => {
        const name = `undone.${own}`;
        let late: Promise<unknown> | undefined;
        const work = library.transaction(async (transaction) => {
          await library.addUser(transaction, name);
          await recorder.on(transaction).sendMail({ ...mail(name), seal: false });
          const [{ subject }] = await recordedMail(transaction, { to: mail(name).to });
          assert.equal(subject, mail(name).subject);
          late = Promise.allSettled([recorder.on(transaction).sendMail(mail(name))]);
          throw ROLL_BACK;
        });
        await rollsBack(work);
        await late;
        assert.deepEqual(await committed(name), [0, 0]);
      });

      test("a call that throws has recorded nothing, and leaves the transaction usable", async () => {
        const name = `refused.${own}`;
        // The first recipient is right, and `record_delivery` refuses the age only after the checks of the mail.
        const mistakes = [{ to: [mail(name).to, "eve"] }, { maxAge: -1 }].map((each) => ({ ...mail(name), ...each }));
        for (const mistake of mistakes) {
          await assert.rejects(recorder.sendMail(mistake), /postrider: /);
        }
        await library.transaction(async (transaction) => {
          for (const mistake of mistakes) {
            await assert.rejects(recorder.on(transaction).sendMail(mistake), { code: "22023", message: /^postrider/ });
          }
          await library.addUser(transaction, name);
        });
        assert.deepEqual(await committed(name), [1, 0]);
      });

      test("over a hundred recipients are one call", async () => {
        const to = Array.from({ length: 101 }, (_, number) => `${number}?@club.test`);
        await rollsBack(
          library.transaction(async (transaction) => {
            assert.equal(new Set(await recorder.on(transaction).sendMail({ ...mail(own), to })).size, 101);
            throw ROLL_BACK;
          }),
        );
      });

      test("a rollback sends nothing that nodemailer was still composing", async () => {
        const name = `composed.${own}`;
        const [file, sent] = [new PassThrough(), [] as Promise<unknown>[]];
        const transporter = createTransport(mailTransport(recorder));
        const work = library.transaction(async (transaction) => {
          const message = (own: object) => ({ ...mail(name), ...own, postrider: { transaction } });
          await transporter.sendMail(message({}));
          sent.push(assert.rejects(transporter.sendMail(message({ attachments: [{ content: file }] }))));
          throw ROLL_BACK;
        });
        await rollsBack(work);
        file.end("late");
        await Promise.all(sent);
        assert.deepEqual(await committed(name), [0, 0]);
      });

      test("an unknown object is refused before any statement", async (context) => {
        const write = context.mock.method(Socket.prototype, "write");
        const statements = () => write.mock.calls.filter((call) => String(call.arguments[0]).includes("select")).length;
        for (const other of [...library.others, undefined, null, {}, "postgresql://", Promise.resolve(library.pool)]) {
          await assert.rejects(recorder.on(other as Connection).sendMail(mail(own)), /This is not a connection/);
        }
        assert.equal(statements(), 0);
        await recorder.results([]);
        assert.notEqual(statements(), 0, "the test sees statements");
      });

      test("fifty calls at once on a pool of two finish, in transactions and outside", async () => {
        const name = `many.${own}`;
        const fifty = (call: () => PromiseLike<unknown>) => Array.from({ length: 50 }, call);
        await Promise.all([
          ...fifty(() => library.transaction((transaction) => recorder.on(transaction).sendMail(mail(name)))),
          ...fifty(() => recorder.sendMail(mail(name))),
        ]);
        assert.deepEqual(await committed(name), [0, 100]);
        await forget(name);
      });

      test("a logout of oidc-provider shares a transaction with the adapter", async () => {
        const name = `out.${own}`;
        const logouts = new Logouts(library.pool);
        for (const [status, expected] of [
          [500, 0],
          [303, 1],
        ]) {
          await signOut(logouts, status, () => library.addUser(logouts.connection, name));
          const { rowCount } = await observer.query("delete from postrider.deliveries where owner = 'contract'");
          assert.deepEqual([(await committed(name))[0], rowCount], [expected, expected]);
        }
      });

      if (label === "prisma") {
        test("calls in the array of $transaction are refused, and nothing is recorded", async () => {
          const [prisma, name] = [library.pool as PrismaClient, `array.${own}`];
          const calls = [recorder.sendMail(mail(name)), recorder.sendMail(mail(name))];
          const batch = prisma.$transaction([prisma.user.create({ data: { name } }), ...calls]);
          await assert.rejects(batch, /Nothing was recorded.*recorder.on\(tx\)/);
          await Promise.allSettled(calls);
          assert.deepEqual(await committed(name), [0, 0]);
        });

        test("a call starts without being awaited, and the array then says that it was recorded", async () => {
          const name = `early.${own}`;
          const call = recorder.sendMail(mail(name));
          await observer.query("select");
          await assert.rejects((library.pool as PrismaClient).$transaction([call]), /was recorded by itself/);
          assert.deepEqual(await committed(name), [0, 1]);
          await forget(name);
        });
      }
    });
  }
}

test("a connection of the host's own may return rows, and one that returns nothing has recorded nothing", async () => {
  const rows = async (statement: string, values: unknown[]) => (await observer.query(statement, values)).rows;
  assert.deepEqual(await new Recorder({ query: rows }).results([]), []);
  const silent = { query: async (statement: string, values: unknown[]) => void (await rows(statement, values)) };
  await assert.rejects(new Recorder(silent as never, { sealKey }).sendMail(mail("silent")), /did not return its row/);
  assert.deepEqual(await committed("silent"), [0, 0]);
});

test("on a new connection of the host's own, a call that was not awaited shares the end of its transaction", async () => {
  const client = await observer.connect();
  for (const [end, count] of Object.entries({ rollback: 0, commit: 1 })) {
    const own = { query: (statement: string, values: unknown[]) => client.query(statement, values) };
    await client.query("begin");
    await Promise.allSettled([new Recorder(own, { sealKey }).sendMail(mail("own")), client.query(end)]);
    assert.deepEqual(await committed("own"), [0, count]);
  }
  client.release();
  await forget("own");
});

test("the manual's examples run", async () => {
  await import("./manual.js");
});
