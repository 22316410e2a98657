/** Back-channel logout for oidc-provider, recorded in the transaction that ends the session. */

import { AsyncLocalStorage } from "node:async_hooks";
import { type Connection, savepoint, transaction } from "./drivers.js";
import { Recorder } from "./recorder.js";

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
  readonly Client: { prototype: Client };
  readonly Claims: new (available: { sub: string }, context: never) => Claims;
  use(middleware: (context: { status: number }, next: () => Promise<unknown>) => Promise<void>): unknown;
}

type Logout = (this: Client, sub: string, sid: string) => Promise<void>;

/** The transaction of one request. Its first logout begins it, so that other requests hold no connection. */
class RequestTransaction<C extends Connection> {
  connection: C | undefined;
  #last: Promise<unknown> | undefined;
  #ended: Promise<void> | undefined;
  #decide: ((commit: boolean) => void) | undefined;

  constructor(private readonly pool: C) {}

  /** Runs `work` after all earlier work, in a savepoint. */
  run(work: (connection: C) => Promise<void>): Promise<void> {
    this.#last ??= this.#begin();
    const done = this.#last.then(() => savepoint(this.connection as C, work));
    this.#last = this.#last.then(() => done.catch(() => {}));
    // A failed begin is reported by `done` and by `end`.
    this.#last.catch(() => {});
    return done;
  }

  async end(commit: boolean): Promise<void> {
    // A caller may not have waited for its logout.
    await this.#last?.catch(() => {});
    this.connection = undefined;
    this.#decide?.(commit);
    await (commit ? this.#ended : this.#ended?.catch(() => {}));
  }

  #begin(): Promise<void> {
    return new Promise((begun, failed) => {
      this.#ended = transaction(this.pool, (connection) => {
        this.connection = connection;
        begun();
        return new Promise((commit, rollBack) => {
          this.#decide = (succeeded) => (succeeded ? commit() : rollBack(new Error("The request failed.")));
        });
      });
      this.#ended.catch(failed);
    });
  }
}

/** Shares one transaction between the logouts and your adapter. */
export class Logouts<C extends Connection> {
  readonly #pool: C;
  readonly #requests = new AsyncLocalStorage<{ transaction?: RequestTransaction<C> }>();

  constructor(pool: C) {
    this.#pool = pool;
  }

  /** The connection for each statement of your adapter: the transaction during a logout, and otherwise the pool. */
  get connection(): C {
    return this.#requests.getStore()?.transaction?.connection ?? this.#pool;
  }

  /**
   * Makes the provider record its logouts instead of sending them. If one cannot be recorded, for example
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

    const prototype = provider.Client.prototype as Client & { backchannelLogout: Logout };
    const sendDirectly = prototype.backchannelLogout;
    const record = this.#record.bind(this, provider);
    prototype.backchannelLogout = async function (sub, sid) {
      try {
        await record(this, sub, sid);
      } catch (error) {
        process.emitWarning(`The logout of the client ${this.clientId} is sent without Postrider: ${error}`);
        await sendDirectly.call(this, sub, sid);
      }
    };
  }

  async #record(provider: Provider, client: Client, sub: string, sid: string): Promise<void> {
    if (client.idTokenEncryptedResponseAlg) {
      throw new Error("Postrider does not encrypt tokens.");
    }
    // The provider derives a pairwise subject here, as it does for ID tokens.
    const claims = new provider.Claims({ sub }, { client } as never);
    claims.mask({ sub: null });
    const logout = {
      client: client.clientId,
      uri: client.backchannelLogoutUri as string,
      subject: (await claims.result()).sub as string | undefined,
      session: client.backchannelLogoutSessionRequired ? sid : undefined,
      algorithm: client.idTokenSignedResponseAlg,
    };
    const work = async (connection: C): Promise<void> => void (await new Recorder(connection).logOutClient(logout));
    await (this.#requests.getStore()?.transaction?.run(work) ?? work(this.#pool));
  }
}
