"use strict";
/** The errors of the SQL functions, for mistakes that the package finds before the database could. */
Object.defineProperty(exports, "__esModule", { value: true });
exports.ONE_ADDRESS = void 0;
exports.databaseError = databaseError;
exports.refuse = refuse;
exports.refuseSize = refuseSize;
exports.ONE_ADDRESS = "Pass one address, as ada@example.com or Ada <ada@example.com>. Quote a name that contains @.";
/** An error with the fields that those of pg and postgres.js have. */
function databaseError(code, message, detail, hint) {
    const fields = { severity: "ERROR", code, detail: detail || undefined, hint: hint || undefined };
    return Object.assign(new Error(message), fields);
}
function refuse(message, hint, detail = "") {
    throw databaseError("22023", `postrider: ${message}`, detail, hint);
}
function refuseSize(message, hint) {
    throw databaseError("54000", `postrider: ${message}`, "", hint);
}
