/** Records mail, webhooks and logouts for Postrider on your own connection, so that they commit with your change. */
import { Recorder as RecorderClass, type RecorderConstructor } from "./recorder.js";
export type { Attachment } from "./attachments.js";
export type { Content } from "./content.js";
export type { Connection } from "./drivers.js";
export type { Account, Id, Mail, Result } from "./recorder.js";
export { SealError, SealKey } from "./seal.js";
/** A recorder that has a connection, as `on` returns it. */
export type Recorder = RecorderClass;
/** Make one with `new Recorder()`, and record with `recorder.on(transaction)`. */
export declare const Recorder: RecorderConstructor;
