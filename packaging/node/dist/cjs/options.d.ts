/** Refuses a misspelt option. TypeScript finds one only in a literal, and JavaScript never. */
/** Throws if `given` has a property outside `known`. Otherwise the call would go ahead without it. */
export declare function refuseUnknown<T extends object>(call: string, given: T, known: readonly (keyof T & string)[]): void;
