/** Records mail, webhooks and logouts for Postrider on your own connection, so that they commit with your change. */

export type { Connection } from "./drivers.js";
export type { Account, Content, Id, Mail, Result } from "./recorder.js";
export { Recorder } from "./recorder.js";
export { SealError, SealKey } from "./seal.js";
