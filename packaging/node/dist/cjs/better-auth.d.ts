/**
 * The mail hooks of better-auth. It does not lend them its transaction, so the mail commits apart from its own change.
 * A crash in between loses the mail, and the user has to ask for another.
 */
import { type Mail, type Recorder } from "./recorder.js";
/** The kinds of mail, which are also the names of their templates. */
export type Kind = "verify_email" | "reset_password" | "one_time_code" | "magic_link";
/** A link has `url` and, if the user is known, `name`. A code has `code` and better-auth's `type`. */
export type Fields = Record<string, string>;
export interface HookOptions {
    /** True renders each kind from the `--mail-templates` of `serve`, in the language that the browser prefers. */
    templates?: boolean;
    /** Returns arguments of `sendMail` that replace the defaults, such as `sender`, `reference`, `maxAge` or `html`. */
    customize?(mail: {
        kind: Kind;
        to: string;
        fields: Fields;
        headers?: Headers;
    }): Partial<Mail> | Promise<Partial<Mail>>;
}
/** A request, or the context of an endpoint. */
type Origin = {
    headers?: Headers;
    request?: {
        headers: Headers;
    };
};
type LinkForUser = {
    user: {
        id: string;
        email: string;
        name: string;
    };
    url: string;
};
/** Each function has the name of the option that takes it. */
export interface MailHooks {
    sendVerificationEmail(data: LinkForUser, request?: Origin): Promise<void>;
    sendResetPassword(data: LinkForUser, request?: Origin): Promise<void>;
    sendVerificationOTP(data: {
        email: string;
        otp: string;
        type: string;
    }, context?: Origin): Promise<void>;
    sendMagicLink(data: {
        email: string;
        url: string;
    }, context?: Origin): Promise<void>;
}
/**
 * Returns hooks that record sealed mail. Without options, it is a short text in English. A new code cancels the user's
 * waiting code of the same type. Before better-auth 1.7.21, a sign-up's mail may be recorded after the response, and a
 * failure is only a process warning.
 */
export declare function mailHooks(recorder: Recorder, options?: HookOptions): MailHooks;
export {};
