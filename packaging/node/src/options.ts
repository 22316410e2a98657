/** Refuses a misspelt option. TypeScript finds one only in a literal, and JavaScript never. */

/** Throws if `given` has a property outside `known`. Otherwise the call would go ahead without it. */
export function refuseUnknown<T extends object>(call: string, given: T, known: readonly (keyof T & string)[]): void {
  const unknown = Object.keys(given ?? {}).filter((name) => !(known as readonly string[]).includes(name));
  if (unknown.length > 0) {
    throw new TypeError(`${call} has no option ${unknown.join(", ")}. Pass only ${known.join(", ")}.`);
  }
}
