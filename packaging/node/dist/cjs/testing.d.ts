/** Reads back the mail that a test has recorded. It needs no `serve`, but a role that may read Postrider's tables. */
import { type Attachment } from "./attachments.js";
import type { Content } from "./content.js";
import type { Connection } from "./drivers.js";
import { type SealKey } from "./seal.js";
/** One delivery, opened. A template is not rendered, and a MIME message is not parsed. */
export interface RecordedMail extends Content {
    id: string;
    to: string;
    sender?: string;
    mime?: Uint8Array;
    attachments?: (Attachment & {
        content: Uint8Array;
    })[];
    reference?: string;
    /** `announcement` for bulk mail, and otherwise `email`. */
    channel?: string;
    /** The URLs in the text. */
    links: string[];
}
/** The mail that waits, oldest first. Pass the transaction that recorded it, if that has not committed. */
export declare function recordedMail(connection: Connection, options?: {
    sealKey?: SealKey;
    to?: string;
}): Promise<RecordedMail[]>;
