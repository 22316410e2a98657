// Serves oidc-provider with pairwise clients and sessions in PostgreSQL, and prints its issuer. The argument is the
// base of the clients' logout URIs.

import { createHash, createPrivateKey } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import Provider, { type Adapter, type AdapterPayload, type ClientMetadata } from "oidc-provider";
import { Pool } from "pg";

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
await pool.query("create table oidc (kind text, id text, payload jsonb, primary key (kind, id))");

function adapter(kind: string): Adapter {
  const query = async (statement: string, ...values: unknown[]): Promise<AdapterPayload | undefined> =>
    (await logouts.connection.query(statement, [kind, ...values])).rows[0]?.payload;
  const change = async (statement: string, ...values: unknown[]): Promise<void> => {
    await query(statement, ...values);
  };
  const findBy = (field: string) => (value: string) =>
    query("select payload from oidc where kind = $1 and payload ->> $2 = $3", field, value);
  return {
    upsert: (id, payload) =>
      change("insert into oidc values ($1, $2, $3) on conflict (kind, id) do update set payload = $3", id, payload),
    find: findBy("jti"),
    findByUid: findBy("uid"),
    findByUserCode: findBy("userCode"),
    consume: (id) => change(`update oidc set payload = payload || '{"consumed": 1}' where kind = $1 and id = $2`, id),
    destroy: (id) => change("delete from oidc where kind = $1 and id = $2", id),
    revokeByGrantId: (id) => change("delete from oidc where kind = $1 and payload ->> 'grantId' = $2", id),
  };
}

function client(id: string, own: Partial<ClientMetadata> = {}): ClientMetadata {
  return {
    client_id: id,
    redirect_uris: [`https://${id}.example/back`],
    response_types: ["id_token"],
    grant_types: ["implicit"],
    token_endpoint_auth_method: "none",
    subject_type: "pairwise",
    id_token_signed_response_alg: "ES256",
    backchannel_logout_uri: `${process.argv[2]}/${id}`,
    ...own,
  };
}

const identity = readFileSync("server.pem");
const server = createServer({ key: identity, cert: identity }).listen(0, "127.0.0.1");
await once(server, "listening");
console.info = console.error;
const provider = new Provider(`https://127.0.0.1:${(server.address() as AddressInfo).port}`, {
  adapter,
  clients: [
    client("shop", { backchannel_logout_session_required: true }),
    // Postrider cannot sign with this algorithm.
    client("legacy", { id_token_signed_response_alg: "HS256", client_secret: "0123456789".repeat(4) }),
    client("wiki"),
  ],
  enabledJWA: { idTokenSigningAlgValues: ["ES256", "HS256"] },
  fetch: async (url) => {
    console.error(`The provider calls ${url}`);
    return new Response();
  },
  features: { backchannelLogout: { enabled: true } },
  jwks: { keys: [createPrivateKey(readFileSync("signing.pem")).export({ format: "jwk" })] },
  subjectTypes: ["pairwise"],
  pairwiseIdentifier: (_, account, { clientId }) => createHash("sha256").update(`${clientId} ${account}`).digest("hex"),
});
// The manual's lines follow.
server.on("request", provider.callback());
console.log(provider.issuer);
process.stdin.on("end", () => process.exit()).resume();
