// The tables of better-auth, for drizzle-auth.mjs.

import { boolean, pgTable, text, timestamp } from "drizzle-orm/pg-core";

const time = () => timestamp({ withTimezone: true });
const table = (name, columns) =>
  pgTable(name, { id: text().primaryKey(), createdAt: time(), updatedAt: time(), ...columns });

export const user = table("user", { name: text(), email: text(), emailVerified: boolean(), image: text() });
export const verification = table("verification", { identifier: text(), value: text(), expiresAt: time() });
export const session = table("session", {
  userId: text(),
  token: text(),
  expiresAt: time(),
  ipAddress: text(),
  userAgent: text(),
});
export const account = table("account", {
  userId: text(),
  accountId: text(),
  providerId: text(),
  password: text(),
  scope: text(),
  idToken: text(),
  accessToken: text(),
  accessTokenExpiresAt: time(),
  refreshToken: text(),
  refreshTokenExpiresAt: time(),
});
