/** The rules of `postrider.mail_address`. */
import { isIPv4, isIPv6 } from "node:net";
const MAX_TYPED_BYTES = 8192;
const BREAKS_A_LINE = /[\p{Cc}\u2028\u2029]/u;
const WITH_NAME = /^(?:"(?:[^"\\]|\\.)*" *|[^@<>]*)<([^<>]*)>$/;
const LOCAL_PART = /^(?:"(?:[^"<>\\]|\\[ -;=?-~])+"|\.*[^\][ "(),.:;<>@\\][^\][ "(),:;<>@\\]*)$/;
const NEEDS_QUOTES = /^\.|^[^"]*\.(?:\.|$)/;
const HOST_NAME = /^[^ -/:-@[-`{-~]+(?:(?:\.|-+)[^ -/:-@[-`{-~]+)*$/;
const LITERAL = /^\[(ipv6:)?([0-9a-f:.]+)\]$/i;
const WHITE_SPACE = /[\u00a0\u1680\u2000-\u200a\u202f\u205f\u3000]/;
/** A label that is too long, marks of direction, private characters and wide punctuation. */
const IN_NO_DOMAIN = /[^.]{64}|[\u200e\u200f\u202a-\u202e\u2066-\u2069\ue000-\uf8ff\uff01-\uff0c\uff0f\uff1a-\uff20\ufffd]/u;
/** These come along when an address is copied from a page. U+200C and U+200D stay, because Persian needs them. */
const INVISIBLE = /[\u00ad\u061c\u200b\u200e\u200f\u202a-\u202e\u2060\u2066-\u2069\ufeff]/g;
/** The address in `ada@example.com` or `Ada <ada@example.com>`. Invisible characters are removed if possible. */
export function addressIn(typed) {
    if (Buffer.byteLength(typed) > MAX_TYPED_BYTES)
        return undefined;
    return exactAddressIn(typed.replace(INVISIBLE, "")) ?? exactAddressIn(typed);
}
function exactAddressIn(typed) {
    const trimmed = typed.replace(/^[ \t\r\n]+|(?<![ \t\r\n])[ \t\r\n]+$/g, "");
    const address = trimmed.endsWith(">") ? (WITH_NAME.exec(trimmed)?.[1] ?? "") : trimmed;
    const at = address.lastIndexOf("@");
    const [local, domain] = [address.slice(0, Math.max(at, 0)), address.slice(at + 1)];
    const sent = Buffer.byteLength(local) + (NEEDS_QUOTES.test(local) ? 2 : 0);
    if (sent > 64 || sent + [...domain].length > 253 || BREAKS_A_LINE.test(trimmed) || WHITE_SPACE.test(address)) {
        return undefined;
    }
    return LOCAL_PART.test(local) && isDomain(domain) ? address : undefined;
}
/** Whether the text can be the sender or the target of replies. */
export function isMailbox(typed) {
    return Buffer.byteLength(typed) <= 998 && addressIn(typed) !== undefined;
}
export function isLine(text, mostBytes) {
    return !BREAKS_A_LINE.test(text) && Buffer.byteLength(text) <= mostBytes;
}
function isDomain(domain) {
    const [, tag, literal] = LITERAL.exec(domain) ?? [];
    return literal ? (tag ? isIPv6 : isIPv4)(literal) : HOST_NAME.test(domain) && !IN_NO_DOMAIN.test(domain);
}
