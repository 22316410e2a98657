/** Turns the content of a mail into arguments of `send_mail`, or into the plaintext of a seal. */
import { type Attachment } from "./attachments.js";
import { type Arguments } from "./sql.js";
/** A subject with text or HTML, a template with fields, or a finished MIME message. */
export interface Content {
    subject?: string;
    text?: string;
    html?: string;
    replyTo?: string;
    headers?: Record<string, string>;
    template?: string;
    fields?: Record<string, unknown>;
    language?: string;
    mime?: Uint8Array | string;
    /** Files beside a subject or a template. */
    attachments?: readonly Attachment[];
}
export declare function contentArguments(content: Content): Arguments;
/**
 * Throws if `send_mail` would refuse this content in clear. Also returns the arguments that let the database check the
 * template.
 */
export declare function plaintextOf(content: Arguments): [Buffer, Arguments];
