// better-auth with its SCIM plugin, and its tables in memory. The argument is the token.

const { randomUUID } = require("node:crypto");
const { scim } = require("@better-auth/scim");
const { betterAuth } = require("better-auth");
const { memoryAdapter } = require("better-auth/adapters/memory");
const { toNodeHandler } = require("better-auth/node");
const serve = require("./serve.cjs");

const credential = { type: "bearer", id: "token", token: process.argv[2] };
const plugin = scim({ connections: [{ id: "provider", credentials: [credential] }] });

const tables = { user: [], session: [], account: [], verification: [] };
for (const name of Object.keys(plugin.schema)) tables[name] = [];

const handler = toNodeHandler(
  betterAuth({
    baseURL: "https://127.0.0.1",
    secret: randomUUID(),
    database: memoryAdapter(tables),
    plugins: [plugin],
    telemetry: { enabled: false },
  }),
);

function handle(request, response) {
  request.url = `/api/auth/scim${request.url}`;
  return handler(request, response);
}

serve(handle, () => ({
  users: tables.scimUser.map(({ id, userName, givenName, familyName, active }) => ({
    id,
    user_name: userName,
    given_name: givenName,
    family_name: familyName,
    active,
  })),
  groups: tables.scimGroup.map(({ id, displayName }) => ({
    name: displayName,
    members: tables.scimGroupMember.filter((row) => row.groupId === id).map((row) => row.scimUserId),
  })),
}));
