/** Builds the statements. Every argument travels as text and the result as JSON, because drivers differ in all else. */

import { type Connection, isPool, isUnproven, textFrom } from "./drivers.js";
import { databaseError, explainMissingSchema } from "./errors.js";

type Type = "text" | "boolean" | "text[]" | "uuid[]" | "jsonb" | "bytea" | "interval";

/** The SQL type and the value of each argument. One that is undefined is left out, so that its default applies. */
export type Arguments = Record<string, [Type, unknown]>;

/** SQL that yields one value. `parameter` spells each of its parameters, counted from 0. */
export type Statement = (parameter: (index: number) => string) => string;

/** A statement that returns one `jsonb`, its parameters, and the function that reads its value. */
export interface Call<T> {
  statement: Statement;
  parameters: (string | null)[];
  read?(value: never): T;
  kept?: Kept;
}

/** A call through `postrider.call_with_texts`, which keeps its plans. */
interface Kept {
  form: string;
  /** The parameters' positions in the form, counted from 1. There is at least one, and they ascend with gaps. */
  positions: number[];
}

/** The forms of `call_with_texts` for each function, with their arguments in order. The cheapest comes first. */
const FORMS: Record<string, Record<string, string>> = {
  send_mail: {
    mail: "recipients subject text html sender max_age",
    "sealed mail": "recipients sealed max_age sender headers account reference",
    "any mail":
      "recipients sealed max_age dedup_key replace sender headers account reference traceparent " +
      "subject text html template fields language mime reply_to attachments bulk delay",
  },
  send_webhook: { webhook: "owner type data delay traceparent reference" },
  log_out_client: { "client logout": "client uri subject session algorithm traceparent" },
  log_out: { logout: "subject session client traceparent" },
};

/** For these arguments, null differs from the default. `call_with_texts` cannot tell the two apart. */
const WITH_OTHER_DEFAULT = ["delay", "bulk", "replace"];

interface Tried<T> {
  value: T;
  error?: { code: string; message: string; detail: string; hint: string };
}

/** Calls a function that returns one value. */
export function valueCall<T>(name: string, all: Arguments): Call<T> {
  if (WITH_OTHER_DEFAULT.some((argument) => all[argument]?.[1] === null)) {
    return plainCall(name, all);
  }

  const given = Object.entries(all).filter(([, [, value]]) => value !== undefined);
  for (const [form, names] of Object.entries(FORMS[name] ?? {})) {
    const order = names.split(" ");
    if (given.every(([argument]) => order.includes(argument))) {
      given.sort(([one], [other]) => order.indexOf(one) - order.indexOf(other));
      const positions = given.map(([argument]) => order.indexOf(argument) + 1);
      return { ...plainCall<T>(name, Object.fromEntries(given)), kept: { form, positions } };
    }
  }
  return plainCall(name, all);
}

function plainCall<T>(name: string, all: Arguments): Call<T> {
  const [call, parameters] = invocation(name, all);
  return { statement: (parameter) => `select to_jsonb(${call(parameter)})`, parameters };
}

/** Calls a function that returns a table. */
export function rowsCall<T>(name: string, all: Arguments): Call<T[]> {
  const [call, parameters] = invocation(name, all);
  return { statement: (parameter) => `select coalesce(jsonb_agg(r), '[]') from ${call(parameter)} r`, parameters };
}

/**
 * Calls a function once with each set of arguments, and reads the list of its values. All calls are one statement, so they
 * succeed or fail together, even outside a transaction.
 */
export function eachOf<T, V>(name: string, each: Arguments[], shared: Arguments, read: (values: V[]) => T): Call<T> {
  const own = Object.entries(each[0] ?? {}).map(
    ([argument, [type]]) => `${argument} => (c.given ->> '${argument}')::${type}`,
  );
  const [call, parameters] = invocation(name, shared, own);
  const given = each.map((all) =>
    Object.fromEntries(Object.entries(all).map(([argument, [type, value]]) => [argument, asText(type, value)])),
  );
  const statement: Statement = (parameter) => `select jsonb_agg(${call(parameter)} order by c.nth)
    from jsonb_array_elements(${parameter(parameters.length)}::jsonb) with ordinality as c (given, nth)`;
  return { statement, parameters: [...parameters, JSON.stringify(given)], read };
}

/**
 * Runs a call that writes. It is sent at once and as one statement, so it keeps its place among the caller's own.
 *
 * That is impossible if the call is still being built, or if the connection has yet to show that it returns rows. Then
 * a first statement takes that place and asks for the transaction's id. The call does nothing if that one has rolled back.
 */
export async function record<T>(connection: Connection, call: Call<T> | Promise<Call<T>>): Promise<T> {
  if (isPool(connection) || !(call instanceof Promise || isUnproven(connection))) {
    return run(connection, call instanceof Promise ? await call : call);
  }
  const asked = textFrom(connection, "select pg_current_xact_id()::text as result", []);
  const [transaction, built] = await Promise.all([asked, call]);
  return run(connection, built, transaction);
}

/** Runs a call so that its error leaves the caller's transaction usable. */
export function run<T>(connection: Connection, call: Call<T>, transaction?: string): Promise<T> {
  return runStatement(connection, call, transaction).catch(explainMissingSchema);
}

async function runStatement<T>(connection: Connection, call: Call<T>, transaction?: string): Promise<T> {
  const { statement, parameters, read = (value: T): T => value } = call;
  // PostgreSQL would refuse it before `try_call` runs.
  if (parameters.some((parameter) => parameter?.includes("\0"))) {
    throw databaseError("22021", "postrider: a text has the character U+0000", "", "Remove it.");
  }
  if (isPool(connection)) {
    const direct = statement((index) => `$${index + 1}::text`);
    return read(await json<never>(connection, direct, parameters));
  }

  const [tried, values] = call.kept ? triedKept(call, call.kept) : triedPlain(call);
  const unlessUndone = `select ${tried} where pg_xact_status($${values.length + 1}::text::xid8) <> 'aborted'`;
  const answer = await (transaction === undefined
    ? textFrom(connection, `select ${tried}::text as result`, values).then<Tried<never>>(JSON.parse)
    : json<Tried<never> | null>(connection, unlessUndone, [...values, transaction]));
  if (answer === null) {
    throw new Error("Nothing was recorded, because the transaction was rolled back. Await the call before it ends.");
  }
  if (answer.error) {
    throw databaseError(answer.error.code, answer.error.message, answer.error.detail, answer.error.hint);
  }
  return read(answer.value);
}

/** The call of `try_call`, and its values. */
function triedPlain({ statement, parameters }: Call<unknown>): [string, (string | null)[]] {
  const array = parameters.map((_, index) => `$${index + 2}::text`).join(", ");
  const inner = statement((index) => `$1[${index + 1}]`);
  return [`postrider.try_call($1::text, array[${array}]::text[])`, [inner, ...parameters]];
}

/** The call of `try_call` with a statement that keeps its plan, and its values. */
function triedKept({ parameters }: Call<unknown>, { form, positions }: Kept): [string, (string | null)[]] {
  const statement = `select postrider.call_with_texts('${form}', $1)`;

  const marks = new Map(positions.map((position, index) => [position, `$${index + 2}`]));
  const array = Array.from({ length: Math.max(...positions) }, (_, index) => marks.get(index + 1) ?? "null");
  return [`postrider.try_call($1, array[${array.join(", ")}])`, [statement, ...parameters]];
}

async function json<T>(connection: Connection, value: string, parameters: (string | null)[]): Promise<T> {
  return JSON.parse(await textFrom(connection, `select coalesce((${value})::text, 'null') as result`, parameters));
}

function invocation(name: string, all: Arguments, further: string[] = []): [Statement, (string | null)[]] {
  const given = Object.entries(all).filter(([, [, value]]) => value !== undefined);
  const call: Statement = (parameter) => {
    const named = given.map(([argument, [type]], index) => `${argument} => ${parameter(index)}::${type}`);
    return `postrider.${name}(${[...named, ...further].join(", ")})`;
  };
  return [call, given.map(([, [type, value]]) => (value === null ? null : asText(type, value)))];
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

/**
 * Like `JSON.stringify`, but each string and name is well-formed, and a bigint becomes a string, because many readers
 * round a large number. `missing` stands in for each undefined property.
 */
export function toJson(value: unknown, missing?: null): string {
  const json = JSON.stringify(value, (_, each) =>
    typeof each === "bigint" ? String(each) : each === undefined ? missing : each,
  );
  // `slice` can leave half a surrogate pair behind, and neither PostgreSQL nor `serve` reads that in JSON.
  // `JSON.stringify` escapes only those surrogates that have no partner. It returns undefined for a function.
  return json?.replace(/\\\\|\\ud[89a-f][0-9a-f]{2}/g, (escaped) => (escaped === "\\\\" ? escaped : "\ufffd"));
}
