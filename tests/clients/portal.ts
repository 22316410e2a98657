// A portal's flow with openapi-typescript and openapi-fetch. It has no cast, so it compiles only if the document's types fit.
// usage: portal.js API TOKEN RECEIVER     The receiver accepts messages at /in, and answers 410 elsewhere.
import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import createClient from "openapi-fetch";
import type { components, paths } from "./api.js";

type Schemas = components["schemas"];

const [baseUrl, backendToken, receiver] = process.argv.slice(2);
const connect = (token: string) => createClient<paths>({ baseUrl, headers: { Authorization: `Bearer ${token}` } });

async function answer<T>(request: Promise<{ data?: T; error?: Schemas["Problem"] }>): Promise<T> {
  const { data, error } = await request;
  assert(data !== undefined, error?.detail);
  return data;
}

async function until(condition: () => Promise<boolean>): Promise<void> {
  for (const deadline = Date.now() + 60_000; !(await condition()); await setTimeout(100)) {
    assert(Date.now() < deadline, `never true: ${condition}`);
  }
}

const backend = connect(backendToken);
const session = await answer(backend.POST("/tokens", { body: { customer: "acme", expires_in_seconds: 900 } }));
const acme = connect(session.token);
const endpoint = await answer(acme.POST("/endpoints", { body: { url: `${receiver}/typo`, event_types: ["*"] } }));
const params = { path: { id: endpoint.id } };
assert.match((await answer(acme.GET("/endpoints/{id}/secret", { params }))).secret, /^whsec_/);

const body = { customer: "acme", event_type: "invoice.paid", data: { invoice: 7 }, reference: "invoice 7" };
const send = () => answer(backend.POST("/events", { body, params: { header: { "Idempotency-Key": "invoice-7" } } }));
const { deliveries } = await send();
assert.deepEqual(await send(), { deliveries });
await until(async () => (await answer(acme.GET("/endpoints/{id}", { params }))).hold_kind === "automatic");
const failed = await answer(acme.GET("/deliveries", { params: { query: { status: "failed" } } }));
assert.equal(failed.items[0].id, deliveries[0]);

const changed = await answer(acme.PATCH("/endpoints/{id}", { params, body: { url: `${receiver}/in` } }));
assert.equal(changed.at_old_url, 0);
assert.equal((await answer(acme.POST("/endpoints/{id}/test", { params }))).accepted, true);
await answer(acme.POST("/endpoints/{id}/release", { params }));
await answer(acme.POST("/endpoints/{id}/replay", { params, body: { since: endpoint.created_at } }));
const delivery = () => answer(acme.GET("/deliveries/{id}", { params: { path: { id: deliveries[0] } } }));
await until(async () => (await delivery()).status === "succeeded");

const attachments = [{ filename: "7.txt", content: btoa("Paid") }];
const mail = { recipients: ["ada@rcpt.example"], subject: "Invoice 7", text: "Thanks", attachments };
await answer(backend.POST("/mail", { body: mail }));
await answer(backend.POST("/clients", { body: { id: "wiki", algorithm: "EdDSA" } }));
await backend.DELETE("/tokens/{id}", { params: { path: { id: session.id } } });
assert.equal((await acme.GET("/endpoints")).error?.status, 401);

// The types refuse mistakes.
// @ts-expect-error: a new endpoint needs a URL
export const withoutUrl: Schemas["NewEndpoint"] = { customer: "acme" };
// @ts-expect-error: there is no such algorithm
export const algorithm: Schemas["NewClient"] = { id: "wiki", algorithm: "none" };
