/** Records mail, webhooks and logouts for Postrider on your own connection, so that they commit with your change. */
export { Recorder } from "./recorder.js";
export { SealError, SealKey } from "./seal.js";
