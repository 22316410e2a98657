/** Keeps a key out of messages if it was given in place of the path of its file. The program has the same rule. */
/** The part of the path that exists stays. The rest stays if it reads like the name of a file. */
export declare function shown(path: string): string;
/** Counts the steps from lower to upper case, and between letters and digits. */
export declare function switches(text: string): number;
