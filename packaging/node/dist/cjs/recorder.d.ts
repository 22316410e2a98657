/** One method for each SQL function. The functions judge the arguments; the methods only name and cast them. */
import type { Content } from "./content.js";
import { type Connection } from "./drivers.js";
import { type SealKey } from "./seal.js";
/**
 * The name of a method that only the transport for nodemailer calls. It is global, because an application may load the
 * recorder with `require` and the transport with `import`.
 */
export declare const SEND_COMPOSED: unique symbol;
/** The name of a property for the hooks of better-auth. It is global for the same reason. */
export declare const HAS_CONNECTION: unique symbol;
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
    new <Options extends RecorderOptions>(options?: Options): Pick<Recorder, "on">;
    readonly prototype: Recorder;
}
/**
 * Records on the connection that it is given, and never commits. A call that the database refuses has recorded nothing
 * and leaves the transaction usable. Its error has `code`, `detail` and `hint`.
 */
export declare class Recorder {
    #private;
    constructor(first?: Connection | RecorderOptions, options?: RecorderOptions);
    get [HAS_CONNECTION](): boolean;
    /** A recorder with the same key whose deliveries commit with this transaction. On a pool, each commits by itself. */
    on(transaction: Connection): Recorder;
    /**
     * Records one delivery for each recipient, however many there are, and returns their ids. Content is checked before it
     * is sealed.
     */
    sendMail(mail: Mail): Promise<string[]>;
    /** Like `sendMail`, for a mail that is still being composed. It belongs to the transaction that is open now. */
    [SEND_COMPOSED](mail: Promise<Mail>): Promise<string[]>;
    /** Records an event for each endpoint of the owner that wants its type, and returns how many there are. */
    sendWebhook(event: {
        owner: Id;
        type: string;
        data: unknown;
        delay?: number;
        reference?: Id;
    } & Traced): Promise<number>;
    /** Tells the clients that are registered with Postrider, or one of them, and returns how many are told. */
    logOut(logout: {
        subject?: Id;
        session?: Id;
        client?: string;
    } & Traced): Promise<number>;
    /** Tells a client from your own registry, with the `sub` and `sid` that it knows. Returns the delivery's id. */
    logOutClient(logout: {
        client: string;
        uri: string;
        subject?: Id;
        session?: Id;
        algorithm?: string;
    } & Traced): Promise<string>;
    /** Records a security event for each stream that asked for it, and returns how many there are. */
    tellStreams(news: {
        event: string;
        subject: Id;
        details?: Record<string, string>;
        session?: Id;
        email?: string;
    } & Traced): Promise<number>;
    /** Returns the state of these deliveries. Those that cleanup has deleted are left out. */
    results(ids: readonly string[]): Promise<Result[]>;
    /** Returns the deliveries of this transaction's last `logOut`, `sendWebhook` or `tellStreams`. */
    lastDeliveryIds(): Promise<string[]>;
    /** Erases a person. Returns how many deliveries it erased, and how many remain because they must still be sent. */
    erase(person: {
        account?: Id;
        address?: string;
        channels?: readonly string[];
    }): Promise<{
        erased: number;
        remaining: number;
    }>;
    /** Creates or changes the copy of an account, and returns whether anything changed. */
    putAccount(account: Account): Promise<boolean>;
    /** Removes the copy of an account, and returns whether it existed. */
    removeAccount(id: Id): Promise<boolean>;
    /** Sets whether an account gets announcements by e-mail, and returns whether that changed. */
    setAnnouncements(account: Id, wanted: boolean): Promise<boolean>;
    /** Returns whether an account gets announcements by e-mail, or null if there is no such account. */
    wantsAnnouncements(account: Id): Promise<boolean | null>;
    /** Creates or renames the copy of a group, and returns whether anything changed. */
    putGroup(id: Id, name: string): Promise<boolean>;
    /** Removes the copy of a group, and returns whether it existed. */
    removeGroup(id: Id): Promise<boolean>;
    /** Adds an account to a group, and returns whether it was no member before. */
    putMember(groupId: Id, accountId: Id): Promise<boolean>;
    /** Removes an account from a group, and returns whether it was a member. */
    removeMember(groupId: Id, accountId: Id): Promise<boolean>;
}
export {};
