/** Refuses a misspelt option. TypeScript finds one only in a literal, and JavaScript never. */
/** Throws if `given` has a property outside `known`. Otherwise the call would go ahead without it. */
export function refuseUnknown(call, given, known) {
    const unknown = Object.keys(given ?? {}).filter((name) => !known.includes(name));
    if (unknown.length > 0) {
        throw new TypeError(`${call} has no option ${unknown.join(", ")}. Pass only ${known.join(", ")}.`);
    }
}
