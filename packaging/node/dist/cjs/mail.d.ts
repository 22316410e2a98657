/** Turns a mail into calls of `postrider.send_mail`: seals its content, and splits its recipients. */
import { type Content } from "./content.js";
import type { SealKey } from "./seal.js";
import { type Arguments, type Call } from "./sql.js";
/** Without a key, the content goes to the database in clear. */
export declare function mailCall(to: readonly string[], content: Content, options: Arguments, key?: SealKey): Call<string[]>;
