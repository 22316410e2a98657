/** The errors of the SQL functions, for mistakes that the package finds before the database could. */
export declare const ONE_ADDRESS = "Pass one address, as ada@example.com or Ada <ada@example.com>. Quote a name that contains @.";
/** An error with the fields that those of pg and postgres.js have. */
export declare function databaseError(code: string, message: string, detail: string, hint: string): Error;
export declare function refuse(message: string, hint: string, detail?: string): never;
export declare function refuseSize(message: string, hint: string): never;
interface DriverError {
    code?: string;
    message?: string;
    cause?: DriverError;
    meta?: DriverError;
}
/** Throws the error again. One about a missing schema or function of Postrider then says what to do. */
export declare function explainMissingSchema(error: DriverError | undefined): never;
export {};
