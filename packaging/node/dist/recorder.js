/** One method for each SQL function. The functions judge the arguments; the methods only name and cast them. */
import { isConnection } from "./drivers.js";
import { mailCall } from "./mail.js";
import { refuseUnknown } from "./options.js";
import { outsideBatch } from "./prisma-batch.js";
import { isClearMailMeant, keyInEnvironment, SealError } from "./seal.js";
import { record, rowsCall, run, valueCall } from "./sql.js";
/**
 * The name of a method that only the transport for nodemailer calls. It is global, because an application may load the
 * recorder with `require` and the transport with `import`.
 */
export const SEND_COMPOSED = Symbol.for("postrider.sendComposed");
/** The name of a property for the hooks of better-auth. It is global for the same reason. */
export const HAS_CONNECTION = Symbol.for("postrider.hasConnection");
/** Stands in for the connection of `new Recorder()`. */
const NO_CONNECTION = {
    async query() {
        throw new TypeError("No statement was run, because this recorder has no connection. Use recorder.on(transaction), " +
            "or recorder.on(pool) for a message that commits by itself.");
    },
};
/**
 * Records on the connection that it is given, and never commits. A call that the database refuses has recorded nothing
 * and leaves the transaction usable. Its error has `code`, `detail` and `hint`.
 */
export class Recorder {
    #connection;
    #sealKey;
    constructor(first, options) {
        if (options === undefined && isOptions(first)) {
            this.#connection = NO_CONNECTION;
            this.#sealKey = first?.sealKey;
        }
        else {
            refuseUnknown("Recorder", options ?? {}, ["sealKey"]);
            this.#connection = first;
            this.#sealKey = options?.sealKey;
        }
    }
    get [HAS_CONNECTION]() {
        return this.#connection !== NO_CONNECTION;
    }
    /** A recorder with the same key whose deliveries commit with this transaction. On a pool, each commits by itself. */
    on(transaction) {
        return new Recorder(transaction, { sealKey: this.#sealKey });
    }
    /**
     * Records one delivery for each recipient, however many there are, and returns their ids. Content is checked before it
     * is sealed.
     */
    sendMail(mail) {
        return this.#record(() => this.#mailCall(mail));
    }
    /** Like `sendMail`, for a mail that is still being composed. It belongs to the transaction that is open now. */
    [SEND_COMPOSED](mail) {
        return this.#record(() => mail.then((composed) => this.#mailCall(composed)));
    }
    /** Records an event for each endpoint of the owner that wants its type, and returns how many there are. */
    sendWebhook(event) {
        return this.#value("send_webhook", () => {
            refuseUnknown("sendWebhook", event, ["owner", "type", "data", "delay", "traceparent", "reference"]);
            return {
                owner: ["text", event.owner ?? null],
                type: ["text", event.type ?? null],
                data: ["jsonb", event.data ?? null],
                delay: ["interval", event.delay],
                traceparent: ["text", event.traceparent],
                reference: ["text", event.reference],
            };
        });
    }
    /** Tells the clients that are registered with Postrider, or one of them, and returns how many are told. */
    logOut(logout) {
        return this.#value("log_out", () => {
            refuseUnknown("logOut", logout, ["subject", "session", "client", "traceparent"]);
            return {
                subject: ["text", logout.subject ?? null],
                session: ["text", logout.session],
                client: ["text", logout.client],
                traceparent: ["text", logout.traceparent],
            };
        });
    }
    /** Tells a client from your own registry, with the `sub` and `sid` that it knows. Returns the delivery's id. */
    logOutClient(logout) {
        return this.#value("log_out_client", () => {
            refuseUnknown("logOutClient", logout, ["client", "uri", "subject", "session", "algorithm", "traceparent"]);
            return {
                client: ["text", logout.client ?? null],
                uri: ["text", logout.uri ?? null],
                subject: ["text", logout.subject ?? null],
                session: ["text", logout.session],
                algorithm: ["text", logout.algorithm],
                traceparent: ["text", logout.traceparent],
            };
        });
    }
    /** Records a security event for each stream that asked for it, and returns how many there are. */
    tellStreams(news) {
        return this.#value("tell_streams", () => {
            refuseUnknown("tellStreams", news, ["event", "subject", "details", "session", "email", "traceparent"]);
            return {
                event: ["text", news.event ?? null],
                subject: ["text", news.subject ?? null],
                details: ["jsonb", news.details],
                session: ["text", news.session],
                email: ["text", news.email],
                traceparent: ["text", news.traceparent],
            };
        });
    }
    /** Returns the state of these deliveries. Those that cleanup has deleted are left out. */
    results(ids) {
        return outsideBatch(this.#connection, async (connection) => {
            const rows = await run(connection, rowsCall("results", { ids: ["uuid[]", ids] }));
            return rows.map(({ last_error, created_at, ended_at, ...same }) => ({
                ...same,
                lastError: last_error,
                createdAt: new Date(created_at),
                endedAt: ended_at === null ? null : new Date(ended_at),
            }));
        });
    }
    /** Returns the deliveries of this transaction's last `logOut`, `sendWebhook` or `tellStreams`. */
    lastDeliveryIds() {
        return outsideBatch(this.#connection, (connection) => run(connection, valueCall("last_delivery_ids", {})));
    }
    /** Erases a person. Returns how many deliveries it erased, and how many remain because they must still be sent. */
    erase(person) {
        return this.#value("erase", () => {
            refuseUnknown("erase", person, ["account", "address", "channels"]);
            return {
                account: ["text", person.account],
                address: ["text", person.address],
                channels: ["text[]", person.channels],
            };
        });
    }
    /** Creates or changes the copy of an account, and returns whether anything changed. */
    putAccount(account) {
        return this.#value("put_account", () => {
            refuseUnknown("putAccount", account, [
                "id",
                "userName",
                "address",
                "givenName",
                "familyName",
                "active",
                "language",
            ]);
            return {
                id: ["text", account.id ?? null],
                user_name: ["text", account.userName ?? null],
                address: ["text", account.address],
                given_name: ["text", account.givenName],
                family_name: ["text", account.familyName],
                active: ["boolean", account.active],
                language: ["text", account.language],
            };
        });
    }
    /** Removes the copy of an account, and returns whether it existed. */
    removeAccount(id) {
        return this.#value("remove_account", () => ({ id: ["text", id] }));
    }
    /** Sets whether an account gets announcements by e-mail, and returns whether that changed. */
    setAnnouncements(account, wanted) {
        return this.#value("set_announcements", () => ({ account: ["text", account], wanted: ["boolean", wanted] }));
    }
    /** Returns whether an account gets announcements by e-mail, or null if there is no such account. */
    wantsAnnouncements(account) {
        return outsideBatch(this.#connection, (connection) => run(connection, valueCall("wants_announcements", { account: ["text", account] })));
    }
    /** Creates or renames the copy of a group, and returns whether anything changed. */
    putGroup(id, name) {
        return this.#value("put_group", () => ({ id: ["text", id], name: ["text", name] }));
    }
    /** Removes the copy of a group, and returns whether it existed. */
    removeGroup(id) {
        return this.#value("remove_group", () => ({ id: ["text", id] }));
    }
    /** Adds an account to a group, and returns whether it was no member before. */
    putMember(groupId, accountId) {
        return this.#value("put_member", () => ({ group_id: ["text", groupId], account_id: ["text", accountId] }));
    }
    /** Removes an account from a group, and returns whether it was a member. */
    removeMember(groupId, accountId) {
        return this.#value("remove_member", () => ({
            group_id: ["text", groupId],
            account_id: ["text", accountId],
        }));
    }
    #mailCall(mail) {
        const { to, sender, maxAge, dedupKey, account, delay, traceparent, bulk, replace, reference, seal, ...rest } = mail;
        const options = {
            sender: ["text", sender],
            max_age: ["interval", maxAge],
            dedup_key: ["text", dedupKey],
            account: ["text", account],
            delay: ["interval", delay],
            traceparent: ["text", traceparent],
            bulk: ["boolean", bulk],
            replace: ["boolean", replace],
            reference: ["text", reference],
        };
        return mailCall([to ?? []].flat(), rest, options, seal === false ? undefined : this.#key());
    }
    #key() {
        const key = this.#sealKey ?? keyInEnvironment();
        if (key === undefined && !isClearMailMeant()) {
            throw new SealError("The mail was not recorded, because the recorder has no key to seal it. " +
                "Set POSTRIDER_SEAL_KEY, give it a sealKey, or pass seal: false for a mail without secrets.");
        }
        return key;
    }
    #value(name, all) {
        return this.#record(() => valueCall(name, all()));
    }
    /** The arguments are read inside the promise, so that a mistake in them rejects it. */
    #record(call) {
        return outsideBatch(this.#connection, async (connection) => record(connection, call()));
    }
}
/** Anything else counts as a connection, so that a wrong one gets its own error. */
function isOptions(value) {
    return !isConnection(value) && Object.keys(value ?? {}).every((name) => name === "sealKey");
}
