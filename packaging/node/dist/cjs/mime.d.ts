/** The rules of `postrider.sender_of_mime` for a finished message. */
/** Returns the headers From and Sender with nothing but their domains, which only the database can check. */
export declare function checkedOrigin(mime: Buffer): Record<string, string>;
