/** Records mail, webhooks and logouts for Postrider on your own connection, so that they commit with your change. */
export type { Attachment } from "./attachments.js";
export type { Content } from "./content.js";
export type { Connection } from "./drivers.js";
export type { Account, Id, Mail, Result } from "./recorder.js";
export { Recorder } from "./recorder.js";
export { SealError, SealKey } from "./seal.js";
