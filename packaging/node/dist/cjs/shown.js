"use strict";
/** Keeps a key out of messages if it was given in place of the path of its file. The program has the same rule. */
Object.defineProperty(exports, "__esModule", { value: true });
exports.shown = shown;
exports.switches = switches;
const node_fs_1 = require("node:fs");
const node_path_1 = require("node:path");
const HIDDEN = "[hidden: give the path of a file, not the secret itself]";
/** The part of the path that exists stays. The rest stays if it reads like the name of a file. */
function shown(path) {
    let existing = path;
    while (!(0, node_fs_1.existsSync)(existing) && (0, node_path_1.dirname)(existing) !== existing) {
        existing = (0, node_path_1.dirname)(existing);
    }
    const missing = existing === "." || !(0, node_fs_1.existsSync)(existing) ? path : path.slice(existing.length);
    const isOneWord = !/[/\\.]/.test(path);
    if (missing === "" || (!isOneWord && readsLikeAName(missing))) {
        return path;
    }
    return missing === path ? HIDDEN : (0, node_path_1.join)(existing, HIDDEN);
}
/** A key has long words, or switches often between lower case, upper case and digits. */
function readsLikeAName(text) {
    return /^[\p{L}\p{N}/\\._ ~$-]*$/u.test(text) && !/[A-Za-z\d]{25}/.test(text) && switches(text) <= 4;
}
/** Counts the steps from lower to upper case, and between letters and digits. */
function switches(text) {
    return text.match(/[a-z](?=[A-Z])|[A-Za-z](?=\d)|\d(?=[A-Za-z])/g)?.length ?? 0;
}
