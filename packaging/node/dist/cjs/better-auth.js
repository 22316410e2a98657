"use strict";
/**
 * The mail hooks of better-auth. It does not lend them its transaction, so the mail commits apart from its own change.
 * A crash in between loses the mail, and the user has to ask for another.
 */
Object.defineProperty(exports, "__esModule", { value: true });
exports.mailHooks = mailHooks;
const options_js_1 = require("./options.js");
const recorder_js_1 = require("./recorder.js");
// Each maximum age is better-auth's default for the life of the token.
const KINDS = {
    verify_email: { maxAge: 3600, subject: "Verify your e-mail address", lead: "Open this link to verify your address:" },
    reset_password: { maxAge: 3600, subject: "Reset your password", lead: "Open this link to choose a new password:" },
    one_time_code: { maxAge: 300, subject: "Your one-time code", lead: "Enter this code to continue:" },
    magic_link: { maxAge: 300, subject: "Your sign-in link", lead: "Open this link to sign in:" },
};
// A reference is stored in clear, so it has nothing from the request.
const REFERENCES = {
    verify_email: "address verification",
    reset_password: "password reset",
    one_time_code: "one-time code",
    magic_link: "sign-in link",
};
/** How long a hook may keep a transaction of better-auth open, in milliseconds. */
const LONGEST_WAIT = 250;
/**
 * Returns hooks that record sealed mail. Without options, it is a short text in English. A new code cancels the user's
 * waiting code of the same type. Before better-auth 1.7.21, a sign-up's mail may be recorded after the response, and a
 * failure is only a process warning.
 */
function mailHooks(recorder, options = {}) {
    (0, options_js_1.refuseUnknown)("mailHooks", options, ["templates", "customize"]);
    // better-auth only logs the error of a hook, so each mail would be lost.
    if (recorder[recorder_js_1.HAS_CONNECTION] === false) {
        throw new TypeError("The recorder of mailHooks has no connection. Pass recorder.on(pool).");
    }
    async function send(kind, to, fields, origin, account) {
        const headers = origin?.headers ?? origin?.request?.headers;
        const { maxAge, subject, lead } = KINDS[kind];
        const content = options.templates
            ? { template: kind, fields, language: acceptedLanguages(headers) }
            : {
                subject,
                text: `${lead}\n\n${fields.url ?? fields.code}\n\nIf you did not ask for this, ignore this mail.\n`,
            };
        // A new code makes better-auth forget the last one of its type. Links stay valid.
        const code = kind === "one_time_code" && { dedupKey: `better-auth ${fields.type}`, replace: true };
        const reference = REFERENCES[fields.type === "forget-password" ? "reset_password" : kind];
        const own = await options.customize?.({ kind, to, fields, headers });
        const recorded = recorder.sendMail({ to, account, maxAge, reference, ...code, ...content, ...own });
        const mayBeSignUp = kind === "verify_email" || fields.type === "email-verification";
        await (mayBeSignUp && !commitsFirst() ? briefly(recorded) : recorded);
    }
    const link = (kind) => (data, request) => send(kind, data.user.email, { url: data.url, name: data.user.name }, request, data.user.id);
    return {
        sendVerificationEmail: link("verify_email"),
        sendResetPassword: link("reset_password"),
        sendVerificationOTP: ({ email, otp, type }, context) => send("one_time_code", email, { code: otp, type }, context),
        sendMagicLink: ({ email, url }, context) => send("magic_link", email, { url }, context),
    };
}
/** Whether better-auth commits a sign-up before it calls the hook. Its early releases do not tell their version. */
function commitsFirst() {
    const version = String(Reflect.get(globalThis, Symbol.for("better-auth:global"))?.version ?? "0");
    return version.localeCompare("1.7.21", "en", { numeric: true }) >= 0;
}
/**
 * Stops waiting for a mail, which is then recorded as soon as the pool has a connection. Sign-ups that each hold one
 * connection and wait for a second would block the pool for ever.
 */
function briefly(recorded) {
    return new Promise((done, failed) => {
        const timer = setTimeout(() => {
            recorded.catch((error) => process.emitWarning(`Postrider has not recorded a verification mail: ${error}`));
            done(undefined);
        }, LONGEST_WAIT);
        recorded.then(done, failed).finally(() => clearTimeout(timer));
    });
}
/** The well-formed entries of Accept-Language. Anything else there must not fail the mail. */
function acceptedLanguages(headers) {
    const entries = headers?.get("accept-language")?.replace(/\s/g, "").split(",", 32) ?? [];
    const wellFormed = /^[a-z]{2,3}(-[a-z0-9]{2,8}){0,2}(;q=[01](\.\d{0,3})?)?$/i;
    return entries.filter((entry) => wellFormed.test(entry)).join(",") || undefined;
}
