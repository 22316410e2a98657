/** The errors of the SQL functions, for mistakes that the package finds before the database could. */
export const ONE_ADDRESS = "Pass one address, as ada@example.com or Ada <ada@example.com>. Quote a name that contains @.";
/** An error with the fields that those of pg and postgres.js have. */
export function databaseError(code, message, detail, hint) {
    const fields = { severity: "ERROR", code, detail: detail || undefined, hint: hint || undefined };
    return Object.assign(new Error(message), fields);
}
export function refuse(message, hint, detail = "") {
    throw databaseError("22023", `postrider: ${message}`, detail, hint);
}
export function refuseSize(message, hint) {
    throw databaseError("54000", `postrider: ${message}`, "", hint);
}
/** The SQLSTATEs `invalid_schema_name` and `undefined_function`. */
const MISSING_CODES = ["3F000", "42883"];
const NOT_MIGRATED = "postrider: the database's schema is missing, or too old for this package: run `postrider migrate`";
/** Throws the error again. One about a missing schema or function of Postrider then says what to do. */
export function explainMissingSchema(error) {
    // Drizzle has the server's error in `cause`, and Prisma in `meta`.
    for (const { code = "", message = "" } of [error ?? {}, error?.cause ?? {}, error?.meta ?? {}]) {
        // The server may translate its message, but not the names in it.
        if (MISSING_CODES.includes(code) && message.includes("postrider")) {
            throw databaseError(code, NOT_MIGRATED, message, "");
        }
    }
    throw error;
}
