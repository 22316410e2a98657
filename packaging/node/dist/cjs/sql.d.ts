/** Builds the statements. Every argument travels as text and the result as JSON, because drivers differ in all else. */
import { type Connection } from "./drivers.js";
type Type = "text" | "boolean" | "text[]" | "uuid[]" | "jsonb" | "bytea" | "interval";
/** The SQL type and the value of each argument. One that is undefined is left out, so that its default applies. */
export type Arguments = Record<string, [Type, unknown]>;
/** SQL that yields one value. `parameter` spells each of its parameters, counted from 0. */
export type Statement = (parameter: (index: number) => string) => string;
/** A statement that returns one `jsonb`, its parameters, and the function that reads its value. */
export interface Call<T> {
    statement: Statement;
    parameters: (string | null)[];
    read?(value: never): T;
    kept?: Kept;
}
/** A call through `postrider.call_with_texts`, which keeps its plans. */
interface Kept {
    form: string;
    /** The parameters' positions in the form, counted from 1. There is at least one, and they ascend with gaps. */
    positions: number[];
}
/** Calls a function that returns one value. */
export declare function valueCall<T>(name: string, all: Arguments): Call<T>;
/** Calls a function that returns a table. */
export declare function rowsCall<T>(name: string, all: Arguments): Call<T[]>;
/**
 * Calls a function once with each set of arguments, and reads the list of its values. All calls are one statement, so they
 * succeed or fail together, even outside a transaction.
 */
export declare function eachOf<T, V>(name: string, each: Arguments[], shared: Arguments, read: (values: V[]) => T): Call<T>;
/**
 * Runs a call that writes. It is sent at once and as one statement, so it keeps its place among the caller's own.
 *
 * That is impossible if the call is still being built, or if the connection has yet to show that it returns rows. Then
 * a first statement takes that place and asks for the transaction's id. The call does nothing if that one has rolled back.
 */
export declare function record<T>(connection: Connection, call: Call<T> | Promise<Call<T>>): Promise<T>;
/** Runs a call so that its error leaves the caller's transaction usable. */
export declare function run<T>(connection: Connection, call: Call<T>, transaction?: string): Promise<T>;
/**
 * Like `JSON.stringify`, but each string and name is well-formed, and a bigint becomes a string, because many readers
 * round a large number. `missing` stands in for each undefined property.
 */
export declare function toJson(value: unknown, missing?: null): string;
export {};
