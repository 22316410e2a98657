// Sign-outs from oidc-provider, whose adapter stores the clients too. The provider's own requests go to a stub.

import assert from "node:assert/strict";
import { createPrivateKey, generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { after, type TestContext, test } from "node:test";
import Provider, { type Adapter, type AdapterPayload, type ClientMetadata } from "oidc-provider";
import { Pool } from "pg";
import { Logouts } from "postrider/oidc-provider";

const connectionString = process.env.DATABASE_URL;
const observer = new Pool({ connectionString });
after(() => observer.end());
// Through PEM, because Node.js can deadlock while it exports a key object that it has just generated as JWK.
const { privateKey: PEM } = generateKeyPairSync("rsa", {
  modulusLength: 2048,
  publicKeyEncoding: { type: "spki", format: "pem" },
  privateKeyEncoding: { type: "pkcs8", format: "pem" },
});
const KEY = createPrivateKey(PEM).export({ format: "jwk" });
const OWN = "postrider.deliveries where owner like 'stored-%'";

type Clients = Record<string, Partial<ClientMetadata>>;

interface Site {
  provider: Provider;
  logouts: Logouts<Pool>;
  /** The clients that the provider has told by itself. */
  direct: string[];
  /** Signs in `count` sessions, signs all of them out at once, and returns the distinct statuses. */
  signOut(count: number): Promise<number[]>;
}

async function count(rows: string): Promise<number> {
  return Number((await observer.query(`select count(*) from ${rows}`)).rows[0].count);
}

function adapterOn(logouts: Logouts<Pool>, kind: string): Adapter {
  const query = async (statement: string, ...values: unknown[]): Promise<AdapterPayload | undefined> =>
    (await logouts.connection.query(statement, [kind, ...values])).rows[0]?.payload;
  const used: Partial<Adapter> = {
    upsert: async (id, payload) =>
      void (await query("insert into stored values ($1, $2, $3) on conflict do nothing", id, payload)),
    find: (id) => query("select payload from stored where kind = $1 and id = $2", id),
    destroy: async (id) => void (await query("delete from stored where kind = $1 and id = $2", id)),
  };
  return used as Adapter;
}

/** A provider with a pool of one connection. `beforeAnswer` runs while it waits for a client's answer. */
async function site(
  context: TestContext,
  clients: Clients,
  beforeAnswer?: (pool: Pool) => Promise<unknown>,
): Promise<Site> {
  const pool = new Pool({ connectionString, max: 1, connectionTimeoutMillis: 20_000 });
  const [logouts, direct] = [new Logouts(pool), [] as string[]];
  await observer.query("create table stored (kind text, id text, payload jsonb, primary key (kind, id))");
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  context.after(async () => {
    server.close().closeAllConnections();
    await pool.end();
    await observer.query(`drop table stored; delete from ${OWN}`);
  });
  for (const [name, own] of Object.entries(clients)) {
    const [client_id, backchannel_logout_uri] = [`stored-${name}`, `https://${name}.example/out`];
    const usual = { client_secret: "made up", redirect_uris: [`https://${name}.example/`], subject_type: "pairwise" };
    await adapterOn(logouts, "Client").upsert(
      client_id,
      { client_id, backchannel_logout_uri, ...usual, ...own } as AdapterPayload,
      0,
    );
  }
  const provider = new Provider(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, {
    adapter: (kind: string) => adapterOn(logouts, kind),
    enabledJWA: { idTokenSigningAlgValues: ["RS256", "PS256"] },
    features: { backchannelLogout: { enabled: true } },
    fetch: async (url) => {
      await beforeAnswer?.(pool);
      direct.push(new URL(String(url)).hostname.split(".")[0]);
      return new Response();
    },
    jwks: { keys: [KEY] },
    subjectTypes: ["pairwise"],
    // A hook that knows nothing of `logouts.connection`.
    pairwiseIdentifier: async (_, account) => (await pool.query("select $1::text as sub", [account])).rows[0].sub,
  });
  logouts.attach(provider);
  server.on("request", (request, response) => provider.callback()(request, response));

  async function signIn(): Promise<string> {
    const authorizations = Object.fromEntries(
      Object.keys(clients).map((name) => [`stored-${name}`, { sid: randomUUID() }]),
    );
    const session = Object.assign(new provider.Session(), {
      accountId: "ada",
      state: { secret: "xsrf" },
      authorizations,
    });
    await session.save(600);
    return session.jti;
  }
  async function confirm(session: string): Promise<number> {
    const body = new URLSearchParams({ xsrf: "xsrf", logout: "yes" });
    const request = { method: "POST", redirect: "manual", headers: { cookie: `_session=${session}` }, body } as const;
    return (await fetch(`${provider.issuer}/session/end/confirm`, request)).status;
  }
  async function signOut(length: number): Promise<number[]> {
    const sessions = await Promise.all(Array.from({ length }, signIn));
    return [...new Set(await Promise.all(sessions.map(confirm)))];
  }
  return { provider, logouts, direct, signOut };
}

test("a pool of one completes 100 sign-outs at once, and the provider tells the clients that Postrider cannot", async (context) => {
  const clients: Clients = {
    shop: {},
    legacy: { id_token_signed_response_alg: "PS256" },
    wiki: {},
    plain: { backchannel_logout_uri: "http://plain.example/out" },
    blog: {},
  };
  // The query shows that the request holds no connection while it waits for a client.
  const { direct, signOut } = await site(context, clients, (pool) => pool.query("select"));
  assert.deepEqual(await signOut(100), [303]);
  assert.deepEqual([await count("stored where kind = 'Session'"), await count(OWN)], [0, 300]);
  assert.equal(await count(`${OWN} and status = 'pending' and owner ~ 'shop|wiki|blog'`), 300);
  assert.deepEqual(direct.sort(), [...Array(100).fill("legacy"), ...Array(100).fill("plain")]);
});

test("the provider tells every client if the database is not migrated, and the sessions end", async (context) => {
  const { direct, signOut } = await site(context, { shop: {}, wiki: {} }, (pool) => pool.query("select"));
  await observer.query("alter schema postrider rename to away");
  assert.deepEqual(await signOut(3).finally(() => observer.query("alter schema away rename to postrider")), [303]);
  assert.deepEqual([await count("stored where kind = 'Session'"), await count(OWN), direct.length], [0, 0, 6]);
});

test("a logout makes room for the statements that the host's own code runs beside it", async (context) => {
  const { provider, logouts, signOut } = await site(context, { shop: {} });
  provider.use(async (answer) => {
    const client = (await provider.Client.find("stored-shop")) as unknown as {
      backchannelLogout(sub: string): Promise<void>;
    };
    const logout = client.backchannelLogout("ada");
    for (let round = 0; round < 5; round++) {
      await logouts.connection.query("select");
    }
    await logout;
    answer.status = 204;
  });
  assert.deepEqual([await signOut(3), await count(OWN)], [[204], 3]);
});

test("a sign-out does not seem to succeed if the host has hidden an error in its transaction", async (context) => {
  const { provider, logouts, signOut } = await site(context, { shop: {} });
  provider.use(async (_, next) => {
    await next();
    await logouts.connection.query("select 1 / 0").catch(() => {});
  });
  provider.silent = true;
  assert.deepEqual([await signOut(1), await count("stored where kind = 'Session'"), await count(OWN)], [[500], 1, 0]);
});
