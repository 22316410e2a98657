/** Builds the statements. Every argument travels as text and the result as JSON, because drivers differ in all else. */

import { type Connection, query } from "./drivers.js";

type Type = "text" | "boolean" | "text[]" | "uuid[]" | "jsonb" | "bytea" | "interval";

/** The SQL type and the value of each argument. One that is undefined is left out, so that its default applies. */
export type Arguments = Record<string, [Type, unknown]>;

/** Calls a function that returns one value. */
export function valueFrom<T>(connection: Connection, name: string, all: Arguments): Promise<T> {
  const [call, parameters] = invocation(name, all);
  return json(connection, `select coalesce(to_jsonb(${call}), 'null')::text as result`, parameters);
}

/** Calls a function that returns a table. */
export function rowsFrom<T>(connection: Connection, name: string, all: Arguments): Promise<T[]> {
  const [call, parameters] = invocation(name, all);
  return json(connection, `select coalesce(jsonb_agg(r), '[]')::text as result from ${call} r`, parameters);
}

/** Runs a statement that returns one JSON text in the column `result`. */
export async function json<T>(connection: Connection, statement: string, parameters: (string | null)[]): Promise<T> {
  const [row] = await query(connection, statement, parameters);
  return JSON.parse(row?.result ?? "null");
}

function invocation(name: string, all: Arguments): [string, (string | null)[]] {
  const given = Object.entries(all).filter(([, [, value]]) => value !== undefined);
  const named = given.map(([argument, [type]], index) => `${argument} => $${index + 1}::text::${type}`);
  const parameters = given.map(([, [type, value]]) => (value === null ? null : asText(type, value)));
  return [`postrider.${name}(${named.join(", ")})`, parameters];
}

function asText(type: Type, value: unknown): string {
  switch (type) {
    case "text":
    case "boolean":
      return String(value);
    case "text[]":
    case "uuid[]":
      return `{${(value as string[]).map((item) => `"${item.replace(/["\\]/g, "\\$&")}"`).join(",")}}`;
    case "jsonb":
      return toJson(value);
    case "bytea":
      return `\\x${Buffer.from(value as Uint8Array).toString("hex")}`;
    case "interval":
      return `${value} seconds`;
  }
}

/** Like `JSON.stringify`, but a bigint becomes a string, because many readers round a large number. */
export function toJson(value: unknown): string {
  return JSON.stringify(value, (_, each) => (typeof each === "bigint" ? String(each) : each));
}
