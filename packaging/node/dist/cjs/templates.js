"use strict";
/** The rules of `postrider.send_mail` for a template and its fields. */
Object.defineProperty(exports, "__esModule", { value: true });
exports.checkTemplate = checkTemplate;
exports.blanked = blanked;
exports.isObject = isObject;
const errors_js_1 = require("./errors.js");
const LINKS = new Map([
    ["verification_link", ["handle", "link"]],
    ["recovery_link", ["handle", "link", "expires_at"]],
]);
const NOTICES = new Map([
    ["account_secured", ["handle", "page", "done"]],
    ["account_recovered", ["handle", "page"]],
    ["address_added", ["handle", "page"]],
    ["address_removed", ["handle", "page"]],
    ["address_replaced", ["handle", "page"]],
    ["passkey_added", ["handle", "page", "passkey"]],
    ["passkey_removed", ["handle", "page", "passkey"]],
    ["new_sign_in", ["handle", "page", "device"]],
    ["alert", ["handle", "page", "title", "text"]],
    ["announcement", ["handle", "page", "subject", "text"]],
]);
const STEPS = ["sessions_ended", "recoveries_cancelled", "passkeys_removed", "addresses_removed"];
const TIME = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|[+-]\d\d:?\d\d)?)?$/i;
const TOO_DEEP = 100;
/** Also writes the times of built-in templates with an offset, which the sender needs. */
function checkTemplate(template, fields) {
    if (!isObject(fields) || (template !== undefined && !/^[a-z0-9][a-z0-9_-]{0,63}$/.test(template))) {
        (0, errors_js_1.refuse)("the template, its fields or its language is malformed", "Pass a name such as team_invitation, a JSON object, and a language such as de or de-CH.");
    }
    if (!isReadable(fields, 0)) {
        (0, errors_js_1.refuse)(`the fields are nested ${TOO_DEEP} levels deep, or have a number above 1e308`, "Pass only what the template shows, and long numbers as texts.");
    }
    const notice = NOTICES.get(template ?? "");
    const required = notice ?? LINKS.get(template ?? "") ?? [];
    const links = template === "announcement" ? ["unsubscribe"] : ["undo", "alerts"];
    const optional = ["at", ...links].filter((name) => notice && (fields[name] ?? null) !== null);
    for (const name of [...required, ...optional]) {
        const hint = mistakeIn(name, fields[name]);
        if (hint !== undefined) {
            const message = `the template ${template} needs another value for the field ${name}`;
            (0, errors_js_1.refuse)(message, hint, `It needs ${required.join(", ")}.`);
        }
        if (name === "at" || name === "expires_at") {
            fields[name] = time(fields[name]);
        }
    }
}
/** Only the shape of a value, so that the database can compare it with the template and learns no secret. */
function blanked(value) {
    if (Array.isArray(value)) {
        return value.map(blanked);
    }
    if (isObject(value)) {
        return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, blanked(member)]));
    }
    return typeof value === "string" ? "" : typeof value === "number" ? 0 : typeof value === "boolean" ? false : value;
}
function isObject(value) {
    return typeof value === "object" && value !== null && !Array.isArray(value);
}
function isReadable(value, level) {
    if (level === TOO_DEEP) {
        return false;
    }
    if (typeof value === "object" && value !== null) {
        return Object.values(value).every((each) => isReadable(each, level + 1));
    }
    return typeof value !== "number" || Math.abs(value) <= 1e308;
}
function mistakeIn(field, value) {
    if (field === "done") {
        const isSteps = Array.isArray(value) && value.every((step) => STEPS.includes(step));
        return isSteps ? undefined : `done is a list of ${STEPS.slice(0, -1).join(", ")} and ${STEPS.at(-1)}.`;
    }
    if (["page", "link", "undo", "alerts", "unsubscribe"].includes(field)) {
        return typeof value === "string" && /^https?:\/\/[^\s<>"]+$/.test(value) ? undefined : "It is an https URL.";
    }
    if (field === "at" || field === "expires_at") {
        return time(value) ? undefined : "It is a Date, or a text in ISO 8601, between the years 1970 and 9999.";
    }
    return typeof value === "string" ? undefined : "It is a text.";
}
/** A time without an offset is in UTC, as it is in SQL. */
function time(value) {
    const [, day, clock = "00:00", offset = "Z"] = (typeof value === "string" && TIME.exec(value)) || [];
    const parsed = new Date(`${day}T${clock}${offset}`);
    // Date takes 30 February for a day in March.
    const isDay = new Date(day ?? "").toJSON()?.startsWith(`${day}T`);
    return isDay && +parsed >= 0 && +parsed <= Date.UTC(9999, 0, 1) ? parsed.toISOString() : undefined;
}
