/** The rules of `postrider.sender_of_mime` for a finished message. */
export declare function checkMime(mime: Buffer): void;
