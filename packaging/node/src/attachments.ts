/** Files that go with a mail, and their form in JSON. */

import { types } from "node:util";
import { isLine } from "./addresses.js";
import { refuse } from "./errors.js";

const TOKEN = "[!#$%&'*+.0-9A-Z^_`a-z{|}~-]+";
const MEDIA_TYPE = new RegExp(`^${TOKEN}/${TOKEN}( *; *${TOKEN}=(${TOKEN}|"[ !#-:<-[^-~]*"))*$`);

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
export function encodedBytes(attachment: Attachment): number {
  const { filename, content, contentType, contentId, ...unknown } = attachment;
  // Under Jest, a Buffer is no instance of the test's Uint8Array.
  const isContent = typeof content === "string" || types.isUint8Array(content);
  // Otherwise nodemailer's `encoding` or `cid` would be ignored, and the file would arrive damaged.
  if (Object.keys(unknown).length > 0 || !isContent) {
    throw new TypeError(
      "An attachment has a filename, its content as bytes or a string, and perhaps a contentType and a contentId. " +
        "For other attachments of nodemailer, use the transport in postrider/nodemailer.",
    );
  }
  return Math.ceil(Buffer.byteLength(content) / 3) * 4;
}

export function encoded({ filename, content, contentType, contentId }: Attachment): Encoded {
  const given = (text?: string): string | undefined => (text ? String(text).toWellFormed() : undefined);
  const isRecoded = typeof content === "string" && Buffer.byteLength(content) > content.length;
  const type = isRecoded ? given(contentType)?.replace(/(; *charset=)[^;]+/i, "$1utf-8") : given(contentType);
  const names = { filename: given(filename) ?? "", content_type: type, content_id: given(contentId) };
  return { ...names, content: Buffer.from(content).toString("base64") };
}

export function decoded(stored: Encoded): Attachment & { content: Uint8Array } {
  const { filename, content_type: contentType, content_id: contentId } = stored;
  const content = Buffer.from(stored.content, "base64");
  return { filename, content, ...(contentType && { contentType }), ...(contentId && { contentId }) };
}

/** The rules of `postrider.check_mail_attachments`. */
export function checkAttachments(attachments: Encoded[]): void {
  if (attachments.length > 100) {
    refuse("attachments is not a list of at most 100 files", "Put them into an archive.");
  }
  for (const [index, { filename, content_type: type, content_id: id = "" }] of attachments.entries()) {
    if (!filename || !isLine(filename, 255)) {
      refuse(
        `the filename of attachment number ${index + 1} is empty, too long or not one line`,
        "Pass 1 to 255 bytes without a control character.",
      );
    }
    if (type && !(type.length <= 200 && MEDIA_TYPE.test(type))) {
      refuse(
        `the content_type of attachment number ${index + 1} is not a media type`,
        "Pass up to 200 bytes, such as application/pdf or text/calendar; method=REQUEST.",
      );
    }
    if (!/^[!-;=?-~]{0,200}$/.test(id)) {
      refuse(
        `the content_id of attachment number ${index + 1} is malformed`,
        "Pass what follows cid: in the HTML, such as logo. Use up to 200 ASCII characters without <, > or a space.",
      );
    }
  }
}
