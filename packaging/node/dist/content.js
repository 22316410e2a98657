/** Turns the content of a mail into arguments of `send_mail`, or into the plaintext of a seal. */
import { types } from "node:util";
import { encoded, encodedBytes } from "./attachments.js";
import { checkParts } from "./content-rules.js";
import { refuse, refuseSize } from "./errors.js";
import { checkMime } from "./mime.js";
import { toJson } from "./sql.js";
import { blanked } from "./templates.js";
const MOST_BYTES = 16 * 1024 * 1024;
export function contentArguments(content) {
    const { subject, text, html, replyTo, headers, template, fields, language, mime, attachments, ...unknown } = content;
    const names = Object.keys(unknown);
    // Otherwise a mail would go out without a misspelt part, or with the default sender instead of `from`.
    if (names.length > 0) {
        const isNodemailers = names.some((name) => ["from", "cc", "bcc"].includes(name));
        const other = isNodemailers ? " For a message of nodemailer, use the transport in postrider/nodemailer." : "";
        throw new TypeError(`A mail has no ${names.join(", ")}. The type Mail lists what it may have.${other}`);
    }
    // Before anything is encoded, so that a mail of any size is refused at once.
    const bodies = [text, html, mime].map((body) => typeof body === "string" || types.isUint8Array(body) ? Buffer.byteLength(body) : 0);
    checkSize([...bodies, ...(attachments ?? []).map(encodedBytes)].reduce((sum, size) => sum + size));
    return {
        subject: ["text", subject],
        text: ["text", text],
        html: ["text", html],
        reply_to: ["text", replyTo],
        headers: ["jsonb", asJson(headers)],
        template: ["text", template],
        // A template needs each of its fields, and JSON would leave out an undefined one.
        fields: ["jsonb", asJson(fields, null)],
        language: ["text", language],
        mime: ["bytea", typeof mime === "string" ? Buffer.from(mime) : mime],
        attachments: ["jsonb", attachments?.length ? attachments.map(encoded) : undefined],
    };
}
/**
 * Throws if `send_mail` would refuse this content in clear. Also returns the arguments that let the database check the
 * template.
 */
export function plaintextOf(content) {
    const given = Object.entries(content).flatMap(([name, [type, value]]) => {
        const sent = type === "text" && (value ?? null) !== null ? String(value).toWellFormed() : value;
        return isAbsent(name, sent) ? [] : [[name, sent]];
    });
    const { mime, ...parts } = Object.fromEntries(given);
    if (mime === undefined) {
        const withoutEscapedBackslashes = JSON.stringify({ ...parts, attachments: undefined }).replaceAll("\\\\", "");
        if (withoutEscapedBackslashes.includes("\\u0000")) {
            refuse("the content has a NUL character", "Remove it, or pass a MIME message that encodes it.");
        }
        checkParts(parts);
        const plaintext = Buffer.from(`J${JSON.stringify(parts)}`);
        checkSize(plaintext.length - 1);
        const { template, fields } = parts;
        return [plaintext, template ? { template: ["text", template], fields: ["jsonb", blanked(fields)] } : {}];
    }
    if (given.length > 1) {
        const others = Object.keys(parts).join(", ");
        throw new TypeError(`A finished MIME message cannot be combined with ${others}. Put that into the message.`);
    }
    const plaintext = Buffer.concat([Buffer.from("M"), mime]);
    checkMime(plaintext.subarray(1));
    return [plaintext, {}];
}
function checkSize(size) {
    if (size > MOST_BYTES) {
        refuseSize(`the message has ${size} bytes`, `Use at most ${MOST_BYTES}, with attachments in base64, and send a link to the rest.`);
    }
}
/** `send_mail` takes most empty values as missing. */
function isAbsent(name, value) {
    if (value === undefined || value === null) {
        return true;
    }
    if (name === "headers" || name === "fields") {
        return JSON.stringify(value) === "{}";
    }
    return value === "" && name !== "subject" && name !== "template";
}
/** The value as a reader of its JSON gets it. `missing` stands in for each undefined property. */
function asJson(value, missing) {
    return value === undefined ? undefined : JSON.parse(toJson(value, missing));
}
