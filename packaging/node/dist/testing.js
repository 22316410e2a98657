/** Reads back the mail that a test has recorded. It needs no `serve`, but a role that may read Postrider's tables. */
import { decoded } from "./attachments.js";
import { refuseUnknown } from "./options.js";
import { keyInEnvironment, SealError } from "./seal.js";
import { run } from "./sql.js";
/** Brackets belong to a link only in pairs, and the punctuation at its end belongs to the sentence. */
const LINK = /https?:\/\/(?:[^\s<>"`()[\]«»\u2000-\u206f\u3000-\u303f\uff01-\uff1f]|\([^\s()]*\)|\[[^\s[\]]*\])+(?<![.,:;!?*'])/g;
const statement = (parameter) => `
  with mail as (select id, channel, metadata, payload -> 'message' as message from postrider.deliveries
                 where channel in ('email', 'announcement') and status = 'pending' and payload #>> '{message,kind}' = 'mail'
                   and payload #>> '{message,address}' = coalesce(${parameter(0)}, payload #>> '{message,address}'))
  select jsonb_build_object(
      'messages', (select coalesce(jsonb_agg(message || jsonb_strip_nulls(jsonb_build_object(
                       'id', id, 'channel', channel, 'reference', metadata -> 'reference')) order by id), '[]')
                     from mail),
      'bodies', (select jsonb_object_agg(b.id, encode(b.content, 'base64')) from postrider.bodies b
                  where b.id in (select (message ->> 'body')::uuid from mail)))`;
/** The mail that waits, oldest first. Pass the transaction that recorded it, if that has not committed. */
export async function recordedMail(connection, options = {}) {
    refuseUnknown("recordedMail", options, ["sealKey", "to"]);
    const read = ({ messages, bodies }) => messages.map((message) => shown({ ...message, ...opened(message, bodies, options.sealKey) }));
    return run(connection, { statement, parameters: [options.to ?? null], read });
}
function shown(all) {
    const { id, address: to, sender, subject, text, html, reply_to: replyTo, headers, template, fields, language } = all;
    const mime = all.mime === undefined ? undefined : Buffer.from(all.mime, "base64");
    const content = { subject, text, html, replyTo, headers, template, fields, language, mime };
    const [attachments, links] = [all.attachments?.map(decoded), text?.match(LINK) ?? []];
    return { id, to, sender, ...content, attachments, reference: all.reference, channel: all.channel, links };
}
/** The content that is sealed, or that stands in a table of its own. */
function opened({ sealed, body, sender, recipients = [] }, bodies, given) {
    const stored = body === undefined ? sealed : bodies[body];
    if (stored === undefined) {
        return {};
    }
    let content = Buffer.from(stored, "base64");
    if (sealed !== undefined) {
        const key = given ?? keyInEnvironment();
        if (key === undefined) {
            throw new SealError("The mail is sealed. Pass the key that recorded it.");
        }
        content = Buffer.from(key.open(content, sender, recipients));
    }
    const isMime = content.toString("utf8", 0, 1) === "M";
    return isMime ? { mime: content.toString("base64", 1) } : JSON.parse(content.toString("utf8", 1));
}
