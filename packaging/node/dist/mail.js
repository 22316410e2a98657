/** Turns a mail into calls of `postrider.send_mail`: seals its content, and splits its recipients. */
import { addressIn } from "./addresses.js";
import { contentArguments, plaintextOf } from "./content.js";
import { refuse, refuseSize } from "./errors.js";
import { eachOf, valueCall } from "./sql.js";
const MOST_RECIPIENTS = 100;
/** The server holds a statement's parameters in memory several times. */
const MOST_SEALED_BYTES = 128 * 1024 * 1024;
/** Without a key, the content goes to the database in clear. */
export function mailCall(to, content, options, key) {
    const inClear = contentArguments(content);
    const [plaintext, shown] = key ? plaintextOf(inClear) : [Buffer.of(), inClear];
    const sender = options.sender?.[1];
    const own = (group) => ({
        recipients: ["text[]", group],
        ...(key && { sealed: ["bytea", key.seal(plaintext, sender, group)] }),
    });
    if (to.length <= MOST_RECIPIENTS) {
        return valueCall("send_mail", { ...own(to), ...shown, ...options });
    }
    const addresses = to.map(checkedAddress);
    // An address that stands twice gets one mail.
    const distinct = [...new Set(addresses)];
    if (options.dedup_key?.[1]) {
        // All sessions take the keys in the same order, that of the bytes, so that none deadlocks with another.
        distinct.sort((one, other) => Buffer.compare(Buffer.from(one), Buffer.from(other)));
    }
    const groups = Array.from({ length: Math.ceil(distinct.length / MOST_RECIPIENTS) }, (_, index) => distinct.slice(index * MOST_RECIPIENTS, (index + 1) * MOST_RECIPIENTS));
    checkSeals(plaintext.length, groups.length);
    return eachOf("send_mail", groups.map(own), { ...shown, ...options }, (ids) => {
        const ofAddress = new Map(ids.flat().map((id, index) => [distinct[index], id]));
        return addresses.map((address) => ofAddress.get(address));
    });
}
function checkedAddress(recipient, index) {
    return (addressIn(recipient) ??
        refuse(`recipient number ${index + 1} is not an e-mail address`, "Pass one address in each element, as ada@example.com or Ada <ada@example.com>. Quote a name that contains @."));
}
function checkSeals(size, count) {
    if (size * count > MOST_SEALED_BYTES) {
        const most = Math.floor(MOST_SEALED_BYTES / size) * MOST_RECIPIENTS;
        refuseSize(`the message needs ${count} seals of ${size} bytes, one for each ${MOST_RECIPIENTS} recipients`, `Pass at most ${most} recipients in one call, or do not seal it.`);
    }
}
