/** The rules of `postrider.send_mail` for a template and its fields. */
/** Also writes the times of built-in templates with an offset, which the sender needs. */
export declare function checkTemplate(template: string | undefined, fields: unknown): void;
/** Only the shape of a value, so that the database can compare it with the template and learns no secret. */
export declare function blanked(value: unknown): unknown;
export declare function isObject(value: unknown): value is Record<string, unknown>;
