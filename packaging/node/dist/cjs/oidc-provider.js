"use strict";
/** Back-channel logout for oidc-provider, recorded in the transaction that ends the session. */
Object.defineProperty(exports, "__esModule", { value: true });
exports.Logouts = void 0;
const node_async_hooks_1 = require("node:async_hooks");
const recorder_js_1 = require("./recorder.js");
const request_transaction_js_1 = require("./request-transaction.js");
/** Shares one transaction between the logouts and your adapter. With TypeORM, pass `dataSource.manager`. */
class Logouts {
    #pool;
    #requests = new node_async_hooks_1.AsyncLocalStorage();
    constructor(pool) {
        this.#pool = pool;
    }
    /**
     * The connection for each statement of your adapter: the transaction during a logout, and otherwise the pool. Read it
     * anew for each statement.
     */
    get connection() {
        return this.#transaction?.connection ?? this.#pool;
    }
    get #transaction() {
        return this.#requests.getStore()?.transaction;
    }
    /**
     * Makes the provider record its logouts instead of sending them. If Postrider cannot send or record one, for example
     * because of the client's algorithm, the provider sends it as before. So no client keeps a session alive.
     */
    attach(provider) {
        provider.use(async (context, next) => {
            const transaction = new request_transaction_js_1.RequestTransaction(this.#pool);
            const request = { transaction };
            let succeeded = false;
            try {
                await this.#requests.run(request, next);
                // The provider turns its errors into answers.
                succeeded = context.status < 400;
            }
            finally {
                request.transaction = undefined;
                await transaction.end(succeeded);
            }
        });
        // The provider looks up the next client without waiting for the logout of the last one.
        const first = (work) => this.#transaction?.beginsAfter(work) ?? work;
        const { find } = provider.Client;
        if (find) {
            provider.Client.find = (...given) => first(find.apply(provider.Client, given));
        }
        const prototype = provider.Client.prototype;
        const sendDirectly = prototype.backchannelLogout;
        const record = this.#record.bind(this);
        prototype.backchannelLogout = async function (sub, sid) {
            try {
                await record(first(argumentsOf(provider, this, sub, sid, uriOf(this))));
            }
            catch (error) {
                process.emitWarning(`The logout of the client ${this.clientId} is sent without Postrider: ${error}`);
                await first(sendDirectly.call(this, sub, sid));
            }
        };
    }
    #record(logout) {
        const work = async (connection) => void (await new recorder_js_1.Recorder(connection).logOutClient(await logout));
        return this.#transaction?.run(work) ?? work(this.#pool);
    }
}
exports.Logouts = Logouts;
/**
 * The client's logout URI. Throws if Postrider cannot send to this client. The database would say so too, but only while
 * the request holds a connection, which the provider's own send would then keep from other requests.
 */
function uriOf(client) {
    if (client.idTokenEncryptedResponseAlg) {
        throw new Error("Postrider does not encrypt tokens.");
    }
    if (!["ES256", "RS256", "EdDSA"].includes(client.idTokenSignedResponseAlg ?? "ES256")) {
        throw new Error(`Postrider cannot sign with ${client.idTokenSignedResponseAlg}.`);
    }
    const { protocol, hostname, username, password, href } = new URL(client.backchannelLogoutUri);
    // `postrider dev` sends to this machine without TLS.
    const isLocal = /(^|\.)localhost\.?$|^127\.[\d.]+$|^\[::1\]$/.test(hostname);
    if (protocol !== "https:" && !(protocol === "http:" && isLocal)) {
        throw new Error("Its logout URI does not use https.");
    }
    if (username || password || /[#\\]/.test(href) || href.length > 8192) {
        throw new Error("Its logout URI has a login, a fragment or a backslash, or is longer than 8192 bytes.");
    }
    return href;
}
async function argumentsOf(provider, client, sub, sid, uri) {
    // The provider derives a pairwise subject here, as it does for ID tokens.
    const claims = new provider.Claims({ sub }, { client });
    claims.mask({ sub: null });
    return {
        client: client.clientId,
        uri,
        subject: (await claims.result()).sub,
        session: client.backchannelLogoutSessionRequired ? sid : undefined,
        algorithm: client.idTokenSignedResponseAlg,
    };
}
