/** Records mail, webhooks and logouts for Postrider on your own connection, so that they commit with your change. */
import { Recorder as RecorderClass } from "./recorder.js";
export { SealError, SealKey } from "./seal.js";
/** Make one with `new Recorder()`, and record with `recorder.on(transaction)`. */
export const Recorder = RecorderClass;
