// Ory Polis as a library, with one generic SCIM directory in memory. The argument is the token.

const express = require("express");
const { controllers } = require("@boxyhq/saml-jackson");
const serve = require("./serve.cjs");

const token = process.argv[2];
const owner = { tenant: "example", product: "app" };

async function main() {
  const { directorySyncController: polis } = await controllers({
    externalUrl: "https://127.0.0.1",
    samlPath: "/saml",
    db: { engine: "mem" },
    noAnalytics: true,
    // Without a callback, Polis logs an error about a missing webhook at each change.
    dsync: { callback: async () => {} },
    // The standard output is for the port.
    logger: { info: console.error, warn: console.error, error: console.error },
  });
  const { data: directory } = await polis.directories.create({ ...owner, name: "App", type: "generic-scim-v2" });
  const directoryId = directory.id;

  // The library has no routes of its own: an application passes each request to it.
  async function handle({ method, body, params, query, headers }, response) {
    const number = (text) => (text === undefined ? undefined : Number(text));
    const { status, data } = await polis.requests.handle({
      method,
      body,
      directoryId,
      resourceType: params.type,
      resourceId: params.id,
      // Polis chooses the directory's secret, so the tests' token stands for it.
      apiSecret: headers.authorization === `Bearer ${token}` ? directory.scim.secret : null,
      query: { filter: query.filter, startIndex: number(query.startIndex), count: number(query.count) },
    });
    response.status(status).json(data);
  }

  async function readStore() {
    const userStore = polis.users.setTenantAndProduct(owner.tenant, owner.product);
    const groupStore = polis.groups.setTenantAndProduct(owner.tenant, owner.product);
    const store = { users: [], groups: [] };
    for (const { id, raw, first_name, last_name, active } of (await userStore.getAll({ directoryId })).data) {
      store.users.push({ id, user_name: raw.userName, given_name: first_name, family_name: last_name, active });
    }
    for (const { id, name } of (await groupStore.getAll({ directoryId })).data) {
      const { data: members } = await groupStore.getGroupMembers({ groupId: id });
      store.groups.push({ name, members: members.map((member) => member.user_id) });
    }
    return store;
  }

  const application = express().use(express.json({ type: "application/scim+json" }));
  application.all("/v2/:type{/:id}", (request, response, next) => handle(request, response).catch(next));
  serve(application, readStore);
}

main();
