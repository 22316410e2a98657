// An application that takes its users and groups by SCIM, with scimmy and its routers. The argument is the token.

const { randomUUID } = require("node:crypto");
const express = require("express");
const { default: SCIMMY } = require("scimmy");
const { default: Routers } = require("scimmy-routers");
const serve = require("./serve.cjs");

const token = process.argv[2];
const { User, Group } = SCIMMY.Resources;

/** Keeps the resources of one type in memory. `name` is the attribute that no two of them share. */
function keep(type, name) {
  const kept = new Map();
  const found = (id) => {
    if (!kept.has(id)) throw new SCIMMY.Types.Error(404, null, `Resource ${id} not found`);
    return kept.get(id);
  };
  SCIMMY.Resources.declare(type, {
    egress: ({ id, filter }) => {
      if (id) return found(id);
      return filter ? filter.match([...kept.values()]) : [...kept.values()];
    },
    ingress: ({ id = randomUUID() }, data) => {
      const isTaken = [...kept.values()].some((other) => other.id !== id && other[name] === data[name]);
      if (isTaken) throw new SCIMMY.Types.Error(409, "uniqueness", `${name} is taken`);
      kept.set(id, { ...JSON.parse(JSON.stringify(data)), id });
      return kept.get(id);
    },
    degress: ({ id }) => {
      found(id);
      kept.delete(id);
    },
  });
  return kept;
}

const users = keep(User, "userName");
const groups = keep(Group, "displayName");

const routers = new Routers({
  type: "bearer",
  handler: (request) => {
    if (request.header("authorization") !== `Bearer ${token}`) throw new Error("wrong token");
    return "postrider";
  },
});

serve(express().use("/v2", routers), () => ({
  users: [...users.values()].map(({ id, userName, name, active }) => ({
    id,
    user_name: userName,
    given_name: name.givenName,
    family_name: name.familyName,
    active,
  })),
  groups: [...groups.values()].map(({ displayName, members = [] }) => ({
    name: displayName,
    members: members.map((member) => member.value),
  })),
}));
