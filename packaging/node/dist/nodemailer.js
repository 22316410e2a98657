/** A transport for nodemailer. Nodemailer composes the message, and the transport records it. */
import { subtle } from "node:crypto";
import { setTimeout } from "node:timers/promises";
import { SEND_COMPOSED } from "./recorder.js";
/** Taken at the start, so that the fake timers of a host's test cannot stop it. */
const pause = setTimeout;
/**
 * Returns a transport that records each message, sealed unless `seal` is false. `options` are the defaults of each
 * message's property `postrider`. Nodemailer's type refuses that property in a literal argument, so keep the message in
 * a variable. Options of the SMTP transport, such as `dsn`, have no effect.
 */
export function mailTransport(recorder, options = {}) {
    function verify(done) {
        const verified = recorder.results([]).then(() => true);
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
async function record(recorder, options, mail) {
    const { message } = mail;
    const data = mail.data;
    const given = { ...options, ...data.postrider };
    const { transaction, ...rest } = given;
    // An undefined transaction is refused, because on the pool the mail would outlast a rollback.
    const own = "transaction" in given ? recorder.on(transaction) : recorder;
    const [envelope, messageId] = [message.getEnvelope(), message.messageId()];
    // Without From, nodemailer takes the address of Reply-To, which is often a visitor's.
    const sender = data.envelope || message.getHeader("From") ? envelope.from || undefined : undefined;
    const composed = new Promise((built, failed) => {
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
async function rethrowLater(error) {
    await subtle.digest("SHA-256", new Uint8Array(1));
    await pause(50);
    throw error;
}
/** Calls `done` once, also if it throws. */
function report(work, done) {
    work.then((value) => done(null, value), (error) => done(error, undefined));
    return work;
}
