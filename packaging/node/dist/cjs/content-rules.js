"use strict";
/**
 * The rules of `postrider.send_mail` for content, with its errors, because the database cannot look into a seal. All
 * languages share the vectors in tests/data/mail_verdicts.json. No error repeats the content, because errors end up in logs.
 */
Object.defineProperty(exports, "__esModule", { value: true });
exports.checkParts = checkParts;
const addresses_js_1 = require("./addresses.js");
const attachments_js_1 = require("./attachments.js");
const errors_js_1 = require("./errors.js");
const templates_js_1 = require("./templates.js");
const OWN_HEADER = /^x-(?!envelope|forwarded|origina|received)[a-z0-9-]{1,60}$/i;
const KNOWN_HEADER = /^(auto-submitted|content-language|feedback-id|importance|in-reply-to|list-(id|unsubscribe(-post)?)|precedence|references)$/i;
function checkParts(parts) {
    const { subject, text, html, reply_to: replyTo, headers, template, fields } = parts;
    const hasBody = (text ?? html) !== undefined;
    if (hasBody === (template !== undefined) || hasBody !== (subject !== undefined)) {
        (0, errors_js_1.refuse)("a mail needs exactly one kind of content", "Pass a subject with text or html, or a template with its fields and language, or mime.");
    }
    if (replyTo !== undefined && !(0, addresses_js_1.isMailbox)(replyTo)) {
        (0, errors_js_1.refuse)("sender or reply_to is not an e-mail address", errors_js_1.ONE_ADDRESS);
    }
    if (subject !== undefined && !(0, addresses_js_1.isLine)(subject, 998)) {
        (0, errors_js_1.refuse)("the subject has a line break, a control character or over 998 bytes", "Pass one line of text.");
    }
    if (headers !== undefined) {
        checkHeaders(headers);
    }
    (0, attachments_js_1.checkAttachments)(parts.attachments ?? []);
    // Unlike SQL, this accepts a malformed language, and fields or a language without a template. `serve` ignores them,
    // so such mail is sent.
    (0, templates_js_1.checkTemplate)(template, fields ?? {});
}
function checkHeaders(headers) {
    if (!(0, templates_js_1.isObject)(headers)) {
        (0, errors_js_1.refuse)("the headers are not a JSON object", 'Pass names and texts, such as {"X-Tenant": "acme"}.');
    }
    const names = Object.keys(headers);
    if (names.length > 30 || new Set(names.map((name) => name.toLowerCase())).size < names.length) {
        (0, errors_js_1.refuse)("there are over 30 headers, or one name stands twice", "Names that differ only in case are the same.");
    }
    for (const [name, value] of Object.entries(headers)) {
        const isOwn = OWN_HEADER.test(name);
        if (!isOwn && !KNOWN_HEADER.test(name)) {
            (0, errors_js_1.refuse)(`the header ${JSON.stringify(name.slice(0, 80))} is not allowed`, "Use a name that begins with X- and says nothing about the route, or Auto-Submitted, " +
                "Content-Language, Feedback-ID, Importance, In-Reply-To, List-Id, List-Unsubscribe, " +
                "List-Unsubscribe-Post, Precedence or References.");
        }
        if (typeof value !== "string" || value === "" || !(0, addresses_js_1.isLine)(value, 900) || (!isOwn && /[^ -~]/.test(value))) {
            (0, errors_js_1.refuse)(`the value of the header ${name} is not allowed`, "Pass a text of one line with 1 to 900 bytes. Only headers that begin with X- may have more than ASCII.");
        }
        if (name.toLowerCase() === "x-smtpapi" && !areOnlyOptions(value)) {
            (0, errors_js_1.refuse)(`the value of the header ${name} is not allowed`, "Pass a JSON object in ASCII, without =?, an escaped ASCII letter, or the keys to, cc and bcc.");
        }
    }
}
/** Whether SendGrid can read the value of its X-SMTPAPI, and finds no recipient in it. */
function areOnlyOptions(value) {
    if (/[^ -~]|=\?/.test(value) || /"(to|b?cc)":|\\u00[4-7]/i.test(value.replaceAll(" ", ""))) {
        return false;
    }
    try {
        return (0, templates_js_1.isObject)(JSON.parse(value));
    }
    catch {
        return false;
    }
}
