"use strict";
/** The rules of `postrider.sender_of_mime` for a finished message. */
Object.defineProperty(exports, "__esModule", { value: true });
exports.checkMime = checkMime;
const node_buffer_1 = require("node:buffer");
const addresses_js_1 = require("./addresses.js");
const errors_js_1 = require("./errors.js");
const ONE_SENDER = "Pass one address, as ada@example.com or Ada <ada@example.com>, without a comment after it. " +
    "Quote a name that contains @ or parentheses.";
const FIELD = /^[0-9A-Za-z][!-9;-~]*:/;
function checkMime(mime) {
    // One character for each byte, without the byte-order mark.
    const message = mime.toString("latin1").replace(/^\xef\xbb\xbf/, "");
    if (!FIELD.test(message)) {
        (0, errors_js_1.refuse)("the MIME message does not begin with a header", "Pass the bytes of the whole message, not encoded again.");
    }
    const lines = message.split(/\r?\n/);
    if (lines.some((line) => line.length > 998 || line.includes("\0") || line.includes("\r"))) {
        (0, errors_js_1.refuse)("the MIME message has a NUL, a lone CR or a line of over 998 bytes", "Encode its parts as quoted-printable or base64.");
    }
    const head = lines.slice(0, lines.includes("") ? lines.indexOf("") : undefined).join("\n");
    const fields = head.replaceAll("\t", " ").replaceAll("\n ", " ").split("\n");
    if (!fields.every((field) => FIELD.test(field))) {
        (0, errors_js_1.refuse)("the MIME message has a malformed header", "Put an empty line between the headers and the body.");
    }
    for (const name of ["Sender", "From"]) {
        const [field, second] = fields.filter((each) => each.toLowerCase().startsWith(`${name.toLowerCase()}:`));
        if (field === undefined) {
            continue;
        }
        const value = Buffer.from(field.slice(name.length + 1), "latin1");
        if (second !== undefined || !(0, node_buffer_1.isUtf8)(value) || !(0, addresses_js_1.isMailbox)(value.toString())) {
            (0, errors_js_1.refuse)(`the header ${name} of the MIME message is not one e-mail address`, ONE_SENDER);
        }
    }
}
