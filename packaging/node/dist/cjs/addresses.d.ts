/** The rules of `postrider.mail_address`. */
/** The address in `ada@example.com` or `Ada <ada@example.com>`. Invisible characters are removed if possible. */
export declare function addressIn(typed: string): string | undefined;
/** Whether the text can be the sender or the target of replies. */
export declare function isMailbox(typed: string): boolean;
export declare function isLine(text: string, mostBytes: number): boolean;
