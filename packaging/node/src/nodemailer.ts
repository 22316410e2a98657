/** A transport for nodemailer. Nodemailer composes the message, and the transport records it. */

import { subtle } from "node:crypto";
import { setTimeout } from "node:timers/promises";
import type { Connection } from "./drivers.js";
import { type Mail, type Recorder, SEND_COMPOSED } from "./recorder.js";

/** Taken at the start, so that the fake timers of a host's test cannot stop it. */
const pause = setTimeout;

/** The arguments of `sendMail` that a message of nodemailer has no place for. */
export type TransportOptions = Pick<
  Mail,
  "maxAge" | "dedupKey" | "account" | "delay" | "traceparent" | "bulk" | "replace" | "reference" | "seal"
>;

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

type Envelope = { from: string | false; to: string[] };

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
export function mailTransport(recorder: Recorder, options: TransportOptions = {}): Transport {
  function verify(done?: (error: Error | null, success: true) => void): Promise<true> {
    const verified = recorder.results([]).then(() => true as const);
    return done ? report(verified, done) : verified;
  }
  // No class, because Auth.js copies the enumerable properties into an object of its own.
  return {
    name: "Postrider",
    version: "1",
    send: (mail, done) => void report(record(recorder, options, mail).catch(rethrowLater), done),
    verify,
  };
}

async function record(recorder: Recorder, options: TransportOptions, mail: Composed): Promise<RecordedInfo> {
  const { message } = mail;
  const data: { envelope?: unknown; postrider?: MessageOptions } = mail.data;
  const given: MessageOptions = { ...options, ...data.postrider };
  const { transaction, ...rest } = given;
  // An undefined transaction is refused, because on the pool the mail would outlast a rollback.
  const own = "transaction" in given ? recorder.on(transaction as Connection) : recorder;
  const [envelope, messageId] = [message.getEnvelope(), message.messageId()];
  // Without From, nodemailer takes the address of Reply-To, which is often a visitor's.
  const sender = data.envelope || message.getHeader("From") ? envelope.from || undefined : undefined;
  const composed = new Promise<Buffer>((built, failed) => {
    message.build((error, bytes) => (error ? failed(error) : built(bytes)));
  });
  const ids = await own[SEND_COMPOSED](composed.then((mime) => ({ ...rest, to: envelope.to, sender, mime })));
  const response = `Recorded as ${ids.join(", ")}`;
  return { ids, envelope, messageId, accepted: [...envelope.to], rejected: [], pending: [], response };
}

/**
 * Auth.js hashes its token before it awaits the mail, so an earlier rejection is unhandled and ends the process. This
 * hash waits behind that one in Node's thread pool, and the pause covers two threads that finish out of order.
 */
async function rethrowLater(error: unknown): Promise<never> {
  await subtle.digest("SHA-256", new Uint8Array(1));
  await pause(50);
  throw error;
}

/** Calls `done` once, also if it throws. */
function report<T>(work: Promise<T>, done: (error: Error | null, value: T) => void): Promise<T> {
  work.then(
    (value) => done(null, value),
    (error) => done(error, undefined as T),
  );
  return work;
}
