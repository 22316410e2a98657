/** The seal that keeps the content of a mail from the database. The manual's page on mail has the format. */

import { createCipheriv, createDecipheriv, createSecretKey, hkdfSync, type KeyObject, randomBytes } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { shown, switches } from "./shown.js";

const VERSION = 1;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
/** In place of a key, this word asks for mail in clear. */
const NO_KEY = "none";
const MAKE_ONE = "Create a key with `postrider keys generate-secret FILE`.";
const TEXT = "If you have the text of a key, use `new SealKey(text)`.";

/** A key is missing or unusable, or does not open a mail. The message never repeats a part of the key. */
export class SealError extends Error {
  override name = "SealError";
}

/** The secret that `postrider serve --seal-key` has too. */
export class SealKey {
  readonly #key: KeyObject;
  readonly #head: Buffer;

  /** Takes one line with 32 to 1024 bytes, in hex or base64. */
  constructor(text: string) {
    const secret = decode(text.trim());
    if (secret === undefined || secret.length < 32 || secret.length > 1024) {
      throw new SealError(`The seal key is not one line of 32 to 1024 bytes in hex or base64. ${MAKE_ONE}`);
    }
    const derive = (info: string, bytes: number): Buffer => Buffer.from(hkdfSync("sha256", secret, "", info, bytes));
    this.#key = createSecretKey(derive("postrider mail key", 32));
    this.#head = Buffer.concat([Buffer.of(VERSION), derive("postrider mail key id", 8)]);
  }

  /** Reads the key from a file in UTF-8, or in UTF-16 with a byte-order mark. */
  static fromFile(path: string | URL): SealKey {
    try {
      const content = readFileSync(path);
      const encoding = { fffe: "utf-16le", feff: "utf-16be" }[content.toString("hex", 0, 2)];
      return new SealKey(new TextDecoder(encoding).decode(content));
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      const name = shown(path instanceof URL ? path.pathname : String(path));
      throw new SealError(
        code ? `Cannot read the seal key ${name}: ${code}. ${MAKE_ONE} ${TEXT}` : `${name}: ${message}`,
      );
    }
  }

  /**
   * Reads POSTRIDER_SEAL_KEY, as a recorder without a key does for each mail. This finds a mistake earlier. Returns
   * undefined only if the variable is `none`.
   */
  static fromEnv(): SealKey | undefined {
    const key = keyInEnvironment();
    if (key === undefined && !isClearMailMeant()) {
      throw new SealError(`POSTRIDER_SEAL_KEY is not set. Set it to the key, or to its file. ${MAKE_ONE}`);
    }
    return key;
  }

  /** The id by which `serve` names a missing key. It is not secret. */
  get id(): string {
    return this.#head.toString("hex", 1);
  }

  /** Returns the argument `sealed` for a call of `postrider.send_mail` with this sender and these recipients. */
  seal(plaintext: Uint8Array, sender: string | null | undefined, recipients: readonly string[]): Uint8Array {
    const nonce = randomBytes(NONCE_BYTES);
    const cipher = createCipheriv("aes-256-gcm", this.#key, nonce).setAAD(this.#bound(sender, recipients));
    return Buffer.concat([this.#head, nonce, cipher.update(plaintext), cipher.final(), cipher.getAuthTag()]);
  }

  /** Returns the plaintext that `seal` was given. */
  open(sealed: Uint8Array, sender: string | null | undefined, recipients: readonly string[]): Uint8Array {
    if (!this.#head.equals(sealed.subarray(0, this.#head.length))) {
      throw new SealError(`The mail was not sealed with the key ${this.id}. Pass the key that recorded it.`);
    }
    const body = sealed.subarray(this.#head.length);
    try {
      const nonce = body.subarray(0, NONCE_BYTES);
      const cipher = createDecipheriv("aes-256-gcm", this.#key, nonce, { authTagLength: TAG_BYTES });
      cipher.setAAD(this.#bound(sender, recipients)).setAuthTag(body.subarray(-TAG_BYTES));
      return Buffer.concat([cipher.update(body.subarray(NONCE_BYTES, -TAG_BYTES)), cipher.final()]);
    } catch {
      throw new SealError("The mail, its sender or its recipients have changed since it was sealed.");
    }
  }

  #bound(sender: string | null | undefined, recipients: readonly string[]): Buffer {
    return Buffer.concat([this.#head, Buffer.from(`${[sender ?? "", ...recipients].join("\n")}\n`)]);
  }
}

/** The first key in POSTRIDER_SEAL_KEY. As for the program, each is a key or a path. */
export function keyInEnvironment(): SealKey | undefined {
  const [first] = entries(process.env.POSTRIDER_SEAL_KEY);
  if (first === undefined || isClearMailMeant()) {
    return undefined;
  }
  if (first === NO_KEY) {
    throw new SealError("POSTRIDER_SEAL_KEY is `none`, but a seal key is set too. Remove one of them.");
  }

  const isKey = (/^[0-9a-f]+$|=$/i.test(first) || isRandom(first)) && !existsSync(first);
  try {
    return isKey ? new SealKey(first) : SealKey.fromFile(first);
  } catch (error) {
    const message = (error as Error).message.replace(TEXT, "If it is a key in base64, add = at its end.");
    throw new SealError(`Cannot use the variable POSTRIDER_SEAL_KEY. ${message}`);
  }
}

/** Whether the program's two variables for seal keys say `none`, and nothing else. */
export function isClearMailMeant(): boolean {
  const all = [...entries(process.env.POSTRIDER_SEAL_KEY), ...entries(process.env.POSTRIDER_SEAL_KEYS)];
  return all.length > 0 && all.every((entry) => entry === NO_KEY);
}

/** As for the program, quotes around the value do not count. */
function entries(variable = ""): string[] {
  const value = variable.trim().replace(/^(["'])(.*)\1$/s, "$2");
  return value
    .split(/[,\n]/)
    .map((entry) => entry.trim())
    .filter(Boolean);
}

/** Tells base64 without padding from the path of a missing file, which must not pass for a key that anyone can guess. */
function isRandom(text: string): boolean {
  const folder = text.match(/^\/*[^/]+\//)?.[0];
  if (!/^[\w+/-]{43,}$/.test(text) || (folder && existsSync(folder))) {
    return false;
  }
  const cases = [/[A-Z]/g, /[a-z]/g].map((letter) => text.match(letter)?.length ?? 0);
  return 7 * Math.min(...cases, switches(text)) >= text.length;
}

/** A text that is valid as both hex and base64 counts as hex, as it does for `serve`. */
function decode(line: string): Buffer | undefined {
  if (/^[0-9a-f]*$/i.test(line)) {
    return line.length % 2 === 0 ? Buffer.from(line, "hex") : undefined;
  }
  // Node skips what it cannot decode, so encode the result again and compare.
  const secret = Buffer.from(line, "base64");
  const bare = line.replace(/=+$/, "").replaceAll("+", "-").replaceAll("/", "_");
  return secret.toString("base64url") === bare ? secret : undefined;
}
