/** Back-channel logout for oidc-provider, recorded in the transaction that ends the session. */

import { AsyncLocalStorage } from "node:async_hooks";
import type { Connection } from "./drivers.js";
import { Recorder } from "./recorder.js";
import { RequestTransaction } from "./request-transaction.js";

interface Client {
  readonly clientId: string;
  readonly backchannelLogoutUri?: string;
  readonly backchannelLogoutSessionRequired?: boolean;
  readonly idTokenSignedResponseAlg?: string;
  readonly idTokenEncryptedResponseAlg?: string;
}

interface Claims {
  mask(claims: Record<string, null>): void;
  result(): Promise<Record<string, unknown>>;
}

/** The parts of a `Provider` that are used here. */
export interface Provider {
  readonly Client: { prototype: Client; find?(id: string): Promise<unknown> };
  readonly Claims: new (available: { sub: string }, context: never) => Claims;
  use(middleware: (context: { status: number }, next: () => Promise<unknown>) => Promise<void>): unknown;
}

type Logout = (this: Client, sub: string, sid: string) => Promise<void>;
type Arguments = Parameters<Recorder["logOutClient"]>[0];

/** Shares one transaction between the logouts and your adapter. With TypeORM, pass `dataSource.manager`. */
export class Logouts<C extends Connection> {
  readonly #pool: C;
  readonly #requests = new AsyncLocalStorage<{ transaction?: RequestTransaction<C> }>();

  constructor(pool: C) {
    this.#pool = pool;
  }

  /**
   * The connection for each statement of your adapter: the transaction during a logout, and otherwise the pool. Read it
   * anew for each statement.
   */
  get connection(): C {
    return this.#transaction?.connection ?? this.#pool;
  }

  get #transaction(): RequestTransaction<C> | undefined {
    return this.#requests.getStore()?.transaction;
  }

  /**
   * Makes the provider record its logouts instead of sending them. If Postrider cannot send or record one, for example
   * because of the client's algorithm, the provider sends it as before. So no client keeps a session alive.
   */
  attach(provider: Provider): void {
    provider.use(async (context, next) => {
      const transaction = new RequestTransaction(this.#pool);
      const request: { transaction?: RequestTransaction<C> } = { transaction };
      let succeeded = false;
      try {
        await this.#requests.run(request, next);
        // The provider turns its errors into answers.
        succeeded = context.status < 400;
      } finally {
        request.transaction = undefined;
        await transaction.end(succeeded);
      }
    });

    // The provider looks up the next client without waiting for the logout of the last one.
    const first = <T>(work: Promise<T>): Promise<T> => this.#transaction?.beginsAfter(work) ?? work;
    const { find } = provider.Client;
    if (find) {
      provider.Client.find = (...given) => first(find.apply(provider.Client, given));
    }

    const prototype = provider.Client.prototype as Client & { backchannelLogout: Logout };
    const sendDirectly = prototype.backchannelLogout;
    const record = this.#record.bind(this);
    prototype.backchannelLogout = async function (sub, sid) {
      try {
        await record(first(argumentsOf(provider, this, sub, sid, uriOf(this))));
      } catch (error) {
        process.emitWarning(`The logout of the client ${this.clientId} is sent without Postrider: ${error}`);
        await first(sendDirectly.call(this, sub, sid));
      }
    };
  }

  #record(logout: Promise<Arguments>): Promise<void> {
    const work = async (connection: C): Promise<void> =>
      void (await new Recorder(connection).logOutClient(await logout));
    return this.#transaction?.run(work) ?? work(this.#pool);
  }
}

/**
 * The client's logout URI. Throws if Postrider cannot send to this client. The database would say so too, but only while
 * the request holds a connection, which the provider's own send would then keep from other requests.
 */
function uriOf(client: Client): string {
  if (client.idTokenEncryptedResponseAlg) {
    throw new Error("Postrider does not encrypt tokens.");
  }
  if (!["ES256", "RS256", "EdDSA"].includes(client.idTokenSignedResponseAlg ?? "ES256")) {
    throw new Error(`Postrider cannot sign with ${client.idTokenSignedResponseAlg}.`);
  }
  const { protocol, hostname, username, password, href } = new URL(client.backchannelLogoutUri as string);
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

async function argumentsOf(
  provider: Provider,
  client: Client,
  sub: string,
  sid: string,
  uri: string,
): Promise<Arguments> {
  // The provider derives a pairwise subject here, as it does for ID tokens.
  const claims = new provider.Claims({ sub }, { client } as never);
  claims.mask({ sub: null });
  return {
    client: client.clientId,
    uri,
    subject: (await claims.result()).sub as string | undefined,
    session: client.backchannelLogoutSessionRequired ? sid : undefined,
    algorithm: client.idTokenSignedResponseAlg,
  };
}
