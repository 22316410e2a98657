/**
 * The rules of `postrider.send_mail` for content, with its errors, because the database cannot look into a seal. All
 * languages share the vectors in tests/data/mail_verdicts.json. No error repeats the content, because errors end up in logs.
 */
import { type Encoded } from "./attachments.js";
/** The content of a mail that Postrider composes, without empty parts. */
export interface Parts {
    subject?: string;
    text?: string;
    html?: string;
    reply_to?: string;
    headers?: unknown;
    template?: string;
    fields?: unknown;
    language?: string;
    attachments?: Encoded[];
}
export declare function checkParts(parts: Parts): void;
