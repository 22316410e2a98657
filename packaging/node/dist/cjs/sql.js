"use strict";
/** Builds the statements. Every argument travels as text and the result as JSON, because drivers differ in all else. */
Object.defineProperty(exports, "__esModule", { value: true });
exports.valueCall = valueCall;
exports.rowsCall = rowsCall;
exports.eachOf = eachOf;
exports.record = record;
exports.run = run;
exports.toJson = toJson;
const drivers_js_1 = require("./drivers.js");
const errors_js_1 = require("./errors.js");
/** The forms of `call_with_texts` for each function, with their arguments in order. The cheapest comes first. */
const FORMS = {
    send_mail: {
        mail: "recipients subject text html sender max_age",
        "sealed mail": "recipients sealed max_age sender headers account reference",
        "any mail": "recipients sealed max_age dedup_key replace sender headers account reference traceparent " +
            "subject text html template fields language mime reply_to attachments bulk delay",
    },
    send_webhook: { webhook: "owner type data delay traceparent reference" },
    log_out_client: { "client logout": "client uri subject session algorithm traceparent" },
    log_out: { logout: "subject session client traceparent" },
};
/** For these arguments, null differs from the default. `call_with_texts` cannot tell the two apart. */
const WITH_OTHER_DEFAULT = ["delay", "bulk", "replace"];
/** Calls a function that returns one value. */
function valueCall(name, all) {
    if (WITH_OTHER_DEFAULT.some((argument) => all[argument]?.[1] === null)) {
        return plainCall(name, all);
    }
    const given = Object.entries(all).filter(([, [, value]]) => value !== undefined);
    for (const [form, names] of Object.entries(FORMS[name] ?? {})) {
        const order = names.split(" ");
        if (given.every(([argument]) => order.includes(argument))) {
            given.sort(([one], [other]) => order.indexOf(one) - order.indexOf(other));
            const positions = given.map(([argument]) => order.indexOf(argument) + 1);
            return { ...plainCall(name, Object.fromEntries(given)), kept: { form, positions } };
        }
    }
    return plainCall(name, all);
}
function plainCall(name, all) {
    const [call, parameters] = invocation(name, all);
    return { statement: (parameter) => `select to_jsonb(${call(parameter)})`, parameters };
}
/** Calls a function that returns a table. */
function rowsCall(name, all) {
    const [call, parameters] = invocation(name, all);
    return { statement: (parameter) => `select coalesce(jsonb_agg(r), '[]') from ${call(parameter)} r`, parameters };
}
/**
 * Calls a function once with each set of arguments, and reads the list of its values. All calls are one statement, so they
 * succeed or fail together, even outside a transaction.
 */
function eachOf(name, each, shared, read) {
    const own = Object.entries(each[0] ?? {}).map(([argument, [type]]) => `${argument} => (c.given ->> '${argument}')::${type}`);
    const [call, parameters] = invocation(name, shared, own);
    const given = each.map((all) => Object.fromEntries(Object.entries(all).map(([argument, [type, value]]) => [argument, asText(type, value)])));
    const statement = (parameter) => `select jsonb_agg(${call(parameter)} order by c.nth)
    from jsonb_array_elements(${parameter(parameters.length)}::jsonb) with ordinality as c (given, nth)`;
    return { statement, parameters: [...parameters, JSON.stringify(given)], read };
}
/**
 * Runs a call that writes. It is sent at once and as one statement, so it keeps its place among the caller's own.
 *
 * That is impossible if the call is still being built, or if the connection has yet to show that it returns rows. Then
 * a first statement takes that place and asks for the transaction's id. The call does nothing if that one has rolled back.
 */
async function record(connection, call) {
    if ((0, drivers_js_1.isPool)(connection) || !(call instanceof Promise || (0, drivers_js_1.isUnproven)(connection))) {
        return run(connection, call instanceof Promise ? await call : call);
    }
    const asked = (0, drivers_js_1.textFrom)(connection, "select pg_current_xact_id()::text as result", []);
    const [transaction, built] = await Promise.all([asked, call]);
    return run(connection, built, transaction);
}
/** Runs a call so that its error leaves the caller's transaction usable. */
function run(connection, call, transaction) {
    return runStatement(connection, call, transaction).catch(errors_js_1.explainMissingSchema);
}
async function runStatement(connection, call, transaction) {
    const { statement, parameters, read = (value) => value } = call;
    // PostgreSQL would refuse it before `try_call` runs.
    if (parameters.some((parameter) => parameter?.includes("\0"))) {
        throw (0, errors_js_1.databaseError)("22021", "postrider: a text has the character U+0000", "", "Remove it.");
    }
    if ((0, drivers_js_1.isPool)(connection)) {
        const direct = statement((index) => `$${index + 1}::text`);
        return read(await json(connection, direct, parameters));
    }
    const [tried, values] = call.kept ? triedKept(call, call.kept) : triedPlain(call);
    const unlessUndone = `select ${tried} where pg_xact_status($${values.length + 1}::text::xid8) <> 'aborted'`;
    const answer = await (transaction === undefined
        ? (0, drivers_js_1.textFrom)(connection, `select ${tried}::text as result`, values).then(JSON.parse)
        : json(connection, unlessUndone, [...values, transaction]));
    if (answer === null) {
        throw new Error("Nothing was recorded, because the transaction was rolled back. Await the call before it ends.");
    }
    if (answer.error) {
        throw (0, errors_js_1.databaseError)(answer.error.code, answer.error.message, answer.error.detail, answer.error.hint);
    }
    return read(answer.value);
}
/** The call of `try_call`, and its values. */
function triedPlain({ statement, parameters }) {
    const array = parameters.map((_, index) => `$${index + 2}::text`).join(", ");
    const inner = statement((index) => `$1[${index + 1}]`);
    return [`postrider.try_call($1::text, array[${array}]::text[])`, [inner, ...parameters]];
}
/** The call of `try_call` with a statement that keeps its plan, and its values. */
function triedKept({ parameters }, { form, positions }) {
    const statement = `select postrider.call_with_texts('${form}', $1)`;
    const marks = new Map(positions.map((position, index) => [position, `$${index + 2}`]));
    const array = Array.from({ length: Math.max(...positions) }, (_, index) => marks.get(index + 1) ?? "null");
    return [`postrider.try_call($1, array[${array.join(", ")}])`, [statement, ...parameters]];
}
async function json(connection, value, parameters) {
    return JSON.parse(await (0, drivers_js_1.textFrom)(connection, `select coalesce((${value})::text, 'null') as result`, parameters));
}
function invocation(name, all, further = []) {
    const given = Object.entries(all).filter(([, [, value]]) => value !== undefined);
    const call = (parameter) => {
        const named = given.map(([argument, [type]], index) => `${argument} => ${parameter(index)}::${type}`);
        return `postrider.${name}(${[...named, ...further].join(", ")})`;
    };
    return [call, given.map(([, [type, value]]) => (value === null ? null : asText(type, value)))];
}
function asText(type, value) {
    switch (type) {
        case "text":
        case "boolean":
            return String(value);
        case "text[]":
        case "uuid[]":
            return `{${value.map((item) => `"${item.replace(/["\\]/g, "\\$&")}"`).join(",")}}`;
        case "jsonb":
            return toJson(value);
        case "bytea":
            return `\\x${Buffer.from(value).toString("hex")}`;
        case "interval":
            return `${value} seconds`;
    }
}
/**
 * Like `JSON.stringify`, but each string and name is well-formed, and a bigint becomes a string, because many readers
 * round a large number. `missing` stands in for each undefined property.
 */
function toJson(value, missing) {
    const json = JSON.stringify(value, (_, each) => typeof each === "bigint" ? String(each) : each === undefined ? missing : each);
    // `slice` can leave half a surrogate pair behind, and neither PostgreSQL nor `serve` reads that in JSON.
    // `JSON.stringify` escapes only those surrogates that have no partner. It returns undefined for a function.
    return json?.replace(/\\\\|\\ud[89a-f][0-9a-f]{2}/g, (escaped) => (escaped === "\\\\" ? escaped : "\ufffd"));
}
