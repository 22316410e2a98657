/** A transport for nodemailer. Nodemailer composes the message, and the transport records it. */
import type { Connection } from "./drivers.js";
import { type Mail, type Recorder } from "./recorder.js";
/** The arguments of `sendMail` that a message of nodemailer has no place for. */
export type TransportOptions = Pick<Mail, "maxAge" | "dedupKey" | "account" | "delay" | "traceparent" | "bulk" | "replace" | "reference" | "seal">;
/** The property `postrider` of a message. It replaces the options of the transport. */
export interface MessageOptions extends TransportOptions {
    /** The mail commits with this transaction. */
    transaction?: Connection;
}
/** The result of nodemailer's `sendMail`. The mail is recorded, and not yet sent. */
export type RecordedInfo = {
    /** One delivery for each of `accepted`. */
    ids: string[];
    envelope: Envelope;
    messageId: string;
    accepted: string[];
    rejected: string[];
    pending: string[];
    response: string;
};
type Envelope = {
    from: string | false;
    to: string[];
};
/** The parts of nodemailer's `MailMessage` that are used here. */
interface Composed {
    data: object;
    message: {
        build(done: (error: Error | null, mime: Buffer) => void): unknown;
        getEnvelope(): Envelope;
        getHeader(name: string): unknown;
        messageId(): string;
    };
}
/** The argument of nodemailer's `createTransport`. */
export interface Transport {
    name: string;
    version: string;
    send(mail: Composed, done: (error: Error | null, info: RecordedInfo) => void): void;
    /** Checks that the database answers and has Postrider's schema. It calls `postrider.results`. */
    verify(done: (error: Error | null, success: true) => void): void;
    verify(): Promise<true>;
}
/**
 * Returns a transport that records each message, sealed unless `seal` is false. `options` are the defaults of each
 * message's property `postrider`. Nodemailer's type refuses that property in a literal argument, so keep the message in
 * a variable. Options of the SMTP transport, such as `dsn`, have no effect.
 */
export declare function mailTransport(recorder: Recorder, options?: TransportOptions): Transport;
export {};
