/** The seal that keeps the content of a mail from the database. The manual's page on mail has the format. */
/** A key is missing or unusable, or does not open a mail. The message never repeats a part of the key. */
export declare class SealError extends Error {
    name: string;
}
/** The secret that `postrider serve --seal-key` has too. */
export declare class SealKey {
    #private;
    /** Takes one line with 32 to 1024 bytes, in hex or base64. */
    constructor(text: string);
    /** Reads the key from a file in UTF-8, or in UTF-16 with a byte-order mark. */
    static fromFile(path: string | URL): SealKey;
    /**
     * Reads POSTRIDER_SEAL_KEY, as a recorder without a key does for each mail. This finds a mistake earlier. Returns
     * undefined only if the variable is `none`.
     */
    static fromEnv(): SealKey | undefined;
    /** The id by which `serve` names a missing key. It is not secret. */
    get id(): string;
    /** Returns the argument `sealed` for a call of `postrider.send_mail` with this sender and these recipients. */
    seal(plaintext: Uint8Array, sender: string | null | undefined, recipients: readonly string[]): Uint8Array;
    /** Returns the plaintext that `seal` was given. */
    open(sealed: Uint8Array, sender: string | null | undefined, recipients: readonly string[]): Uint8Array;
}
/** The first key in POSTRIDER_SEAL_KEY. As for the program, each is a key or a path. */
export declare function keyInEnvironment(): SealKey | undefined;
/** Whether the program's two variables for seal keys say `none`, and nothing else. */
export declare function isClearMailMeant(): boolean;
