/** One method for each SQL function. The functions judge the arguments; the methods only name and cast them. */

import type { Content } from "./content.js";
import { type Connection, isConnection } from "./drivers.js";
import { mailCall } from "./mail.js";
import { refuseUnknown } from "./options.js";
import { outsideBatch } from "./prisma-batch.js";
import { isClearMailMeant, keyInEnvironment, SealError, type SealKey } from "./seal.js";
import { type Arguments, type Call, record, rowsCall, run, valueCall } from "./sql.js";

/**
 * The name of a method that only the transport for nodemailer calls. It is global, because an application may load the
 * recorder with `require` and the transport with `import`.
 */
export const SEND_COMPOSED: unique symbol = Symbol.for("postrider.sendComposed");

/** The name of a property for the hooks of better-auth. It is global for the same reason. */
export const HAS_CONNECTION: unique symbol = Symbol.for("postrider.hasConnection");

/** Stands in for the connection of `new Recorder()`. */
const NO_CONNECTION: Connection = {
  async query(): Promise<never> {
    throw new TypeError(
      "No statement was run, because this recorder has no connection. Use recorder.on(transaction), " +
        "or recorder.on(pool) for a message that commits by itself.",
    );
  },
};

export type Id = string | number | bigint;

interface Traced {
  traceparent?: string;
}

export interface Mail extends Content, Traced {
  to: string | readonly string[];
  /** By default, the `--mail-from` of `serve`. */
  sender?: string;
  /** The seconds after which the mail fails unsent. */
  maxAge?: number;
  dedupKey?: string;
  /** The account that the mail is about. */
  account?: Id;
  /** The seconds to wait before it is sent. */
  delay?: number;
  /** True for mail that is not urgent, such as a newsletter. It is sent over other connections than urgent mail. */
  bulk?: boolean;
  /** True cancels the recipient's waiting mail with this `dedupKey`, instead of dropping this one. */
  replace?: boolean;
  /** Your own name for the mail, such as an invoice's number. Operators can search for it. */
  reference?: Id;
  /** False stores the content in clear. */
  seal?: boolean;
}

/** The state of a delivery. A success with a `lastError` was no longer needed, and was not sent. */
export interface Result {
  id: string;
  channel: string;
  status: string;
  attempts: number;
  lastError: string | null;
  owner: string;
  createdAt: Date;
  endedAt: Date | null;
}

/** One of your accounts, as SCIM and announcements need it. An omitted property keeps its value. */
export interface Account {
  id: Id;
  userName: string;
  /** Null removes it. */
  address?: string | null;
  /** Null removes it. */
  givenName?: string | null;
  /** Null removes it. */
  familyName?: string | null;
  /** A new account is active by default. */
  active?: boolean;
  /** Null removes it. */
  language?: string | null;
}

interface RecorderOptions {
  /** By default, the key in the variable POSTRIDER_SEAL_KEY. */
  sealKey?: SealKey | undefined;
}

/** A class cannot give its constructors different results, so the package exports `Recorder` with this type. */
export interface RecorderConstructor {
  /** Short for `new Recorder(options).on(connection)`. */
  new (connection: Connection, options?: RecorderOptions): Recorder;
  /** Records only through `on`, so no call can miss its transaction by mistake. */
  // TypeScript skips a generic constructor in `extends Recorder`, where all others must have the same result.
  new <Options extends RecorderOptions>(options?: Options): Pick<Recorder, "on">;
  readonly prototype: Recorder;
}

type ResultRow = Omit<Result, "lastError" | "createdAt" | "endedAt"> & {
  last_error: string | null;
  created_at: string;
  ended_at: string | null;
};

/**
 * Records on the connection that it is given, and never commits. A call that the database refuses has recorded nothing
 * and leaves the transaction usable. Its error has `code`, `detail` and `hint`.
 */
export class Recorder {
  readonly #connection: Connection;
  readonly #sealKey: SealKey | undefined;

  constructor(first?: Connection | RecorderOptions, options?: RecorderOptions) {
    if (options === undefined && isOptions(first)) {
      this.#connection = NO_CONNECTION;
      this.#sealKey = first?.sealKey;
    } else {
      refuseUnknown("Recorder", options ?? {}, ["sealKey"]);
      this.#connection = first as Connection;
      this.#sealKey = options?.sealKey;
    }
  }

  get [HAS_CONNECTION](): boolean {
    return this.#connection !== NO_CONNECTION;
  }

  /** A recorder with the same key whose deliveries commit with this transaction. On a pool, each commits by itself. */
  on(transaction: Connection): Recorder {
    return new Recorder(transaction, { sealKey: this.#sealKey });
  }

  /**
   * Records one delivery for each recipient, however many there are, and returns their ids. Content is checked before it
   * is sealed.
   */
  sendMail(mail: Mail): Promise<string[]> {
    return this.#record(() => this.#mailCall(mail));
  }

  /** Like `sendMail`, for a mail that is still being composed. It belongs to the transaction that is open now. */
  [SEND_COMPOSED](mail: Promise<Mail>): Promise<string[]> {
    return this.#record(() => mail.then((composed) => this.#mailCall(composed)));
  }

  /** Records an event for each endpoint of the owner that wants its type, and returns how many there are. */
  sendWebhook(
    event: { owner: Id; type: string; data: unknown; delay?: number; reference?: Id } & Traced,
  ): Promise<number> {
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
  logOut(logout: { subject?: Id; session?: Id; client?: string } & Traced): Promise<number> {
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
  logOutClient(
    logout: { client: string; uri: string; subject?: Id; session?: Id; algorithm?: string } & Traced,
  ): Promise<string> {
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
  tellStreams(
    news: { event: string; subject: Id; details?: Record<string, string>; session?: Id; email?: string } & Traced,
  ): Promise<number> {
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
  results(ids: readonly string[]): Promise<Result[]> {
    return outsideBatch(this.#connection, async (connection) => {
      const rows = await run(connection, rowsCall<ResultRow>("results", { ids: ["uuid[]", ids] }));
      return rows.map(({ last_error, created_at, ended_at, ...same }) => ({
        ...same,
        lastError: last_error,
        createdAt: new Date(created_at),
        endedAt: ended_at === null ? null : new Date(ended_at),
      }));
    });
  }

  /** Returns the deliveries of this transaction's last `logOut`, `sendWebhook` or `tellStreams`. */
  lastDeliveryIds(): Promise<string[]> {
    return outsideBatch(this.#connection, (connection) => run(connection, valueCall("last_delivery_ids", {})));
  }

  /** Erases a person. Returns how many deliveries it erased, and how many remain because they must still be sent. */
  erase(person: {
    account?: Id;
    address?: string;
    channels?: readonly string[];
  }): Promise<{ erased: number; remaining: number }> {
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
  putAccount(account: Account): Promise<boolean> {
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
  removeAccount(id: Id): Promise<boolean> {
    return this.#value("remove_account", () => ({ id: ["text", id] }));
  }

  /** Sets whether an account gets announcements by e-mail, and returns whether that changed. */
  setAnnouncements(account: Id, wanted: boolean): Promise<boolean> {
    return this.#value("set_announcements", () => ({ account: ["text", account], wanted: ["boolean", wanted] }));
  }

  /** Returns whether an account gets announcements by e-mail, or null if there is no such account. */
  wantsAnnouncements(account: Id): Promise<boolean | null> {
    return outsideBatch(this.#connection, (connection) =>
      run(connection, valueCall("wants_announcements", { account: ["text", account] })),
    );
  }

  /** Creates or renames the copy of a group, and returns whether anything changed. */
  putGroup(id: Id, name: string): Promise<boolean> {
    return this.#value("put_group", () => ({ id: ["text", id], name: ["text", name] }));
  }

  /** Removes the copy of a group, and returns whether it existed. */
  removeGroup(id: Id): Promise<boolean> {
    return this.#value("remove_group", () => ({ id: ["text", id] }));
  }

  /** Adds an account to a group, and returns whether it was no member before. */
  putMember(groupId: Id, accountId: Id): Promise<boolean> {
    return this.#value("put_member", () => ({ group_id: ["text", groupId], account_id: ["text", accountId] }));
  }

  /** Removes an account from a group, and returns whether it was a member. */
  removeMember(groupId: Id, accountId: Id): Promise<boolean> {
    return this.#value("remove_member", () => ({
      group_id: ["text", groupId],
      account_id: ["text", accountId],
    }));
  }

  #mailCall(mail: Mail): Call<string[]> {
    const { to, sender, maxAge, dedupKey, account, delay, traceparent, bulk, replace, reference, seal, ...rest } = mail;
    const options: Arguments = {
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

  #key(): SealKey | undefined {
    const key = this.#sealKey ?? keyInEnvironment();
    if (key === undefined && !isClearMailMeant()) {
      throw new SealError(
        "The mail was not recorded, because the recorder has no key to seal it. " +
          "Set POSTRIDER_SEAL_KEY, give it a sealKey, or pass seal: false for a mail without secrets.",
      );
    }
    return key;
  }

  #value<T>(name: string, all: () => Arguments): Promise<T> {
    return this.#record(() => valueCall<T>(name, all()));
  }

  /** The arguments are read inside the promise, so that a mistake in them rejects it. */
  #record<T>(call: () => Call<T> | Promise<Call<T>>): Promise<T> {
    return outsideBatch(this.#connection, async (connection) => record(connection, call()));
  }
}

/** Anything else counts as a connection, so that a wrong one gets its own error. */
function isOptions(value: unknown): value is RecorderOptions | undefined {
  return !isConnection(value) && Object.keys(value ?? {}).every((name) => name === "sealKey");
}
