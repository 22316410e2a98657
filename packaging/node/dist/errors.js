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
