/** Files that go with a mail, and their form in JSON. */
export interface Attachment {
    filename: string;
    /** A string is sent in UTF-8, and labelled so. Pass bytes for another charset. */
    content: Uint8Array | string;
    /** By default, `application/octet-stream`. */
    contentType?: string;
    /** HTML shows the file as `<img src="cid:ID">`. */
    contentId?: string;
}
export interface Encoded {
    filename: string;
    content: string;
    content_type?: string;
    content_id?: string;
}
/** The size of the content in base64. */
export declare function encodedBytes(attachment: Attachment): number;
export declare function encoded({ filename, content, contentType, contentId }: Attachment): Encoded;
export declare function decoded(stored: Encoded): Attachment & {
    content: Uint8Array;
};
/** The rules of `postrider.check_mail_attachments`. */
export declare function checkAttachments(attachments: Encoded[]): void;
