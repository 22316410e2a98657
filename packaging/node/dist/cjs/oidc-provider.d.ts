/** Back-channel logout for oidc-provider, recorded in the transaction that ends the session. */
import type { Connection } from "./drivers.js";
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
    readonly Client: {
        prototype: Client;
        find?(id: string): Promise<unknown>;
    };
    readonly Claims: new (available: {
        sub: string;
    }, context: never) => Claims;
    use(middleware: (context: {
        status: number;
    }, next: () => Promise<unknown>) => Promise<void>): unknown;
}
/** Shares one transaction between the logouts and your adapter. With TypeORM, pass `dataSource.manager`. */
export declare class Logouts<C extends Connection> {
    #private;
    constructor(pool: C);
    /**
     * The connection for each statement of your adapter: the transaction during a logout, and otherwise the pool. Read it
     * anew for each statement.
     */
    get connection(): C;
    /**
     * Makes the provider record its logouts instead of sending them. If Postrider cannot send or record one, for example
     * because of the client's algorithm, the provider sends it as before. So no client keeps a session alive.
     */
    attach(provider: Provider): void;
}
export {};
