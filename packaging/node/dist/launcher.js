#!/usr/bin/env node
/** The command `postrider`: runs the program that the package has for this platform, or else one on the PATH. */
import { spawn } from "node:child_process";
import { existsSync, realpathSync } from "node:fs";
import { constants } from "node:os";
import { delimiter, join, sep } from "node:path";
import { isatty } from "node:tty";
import { fileURLToPath } from "node:url";
const PLATFORM = `${process.platform}-${process.arch}`;
const ELSEWHERE = "Get it with `cargo install --locked --git URL postrider`, where URL is Postrider's repository, " +
    "or without Rust as its docs/install.md says.";
function findProgram() {
    const own = fileURLToPath(new URL(`../programs/${PLATFORM}/postrider`, import.meta.url));
    const others = (process.env.PATH ?? "").split(delimiter).map((folder) => join(folder || sep, "postrider"));
    // A package manager puts launchers like this one on the PATH, as links or as scripts.
    const isProgram = (path) => existsSync(path) && !/node_modules|\.js$/.test(realpathSync(path));
    return existsSync(own) ? own : others.find(isProgram);
}
function fail(message) {
    console.error(`error: ${message}`);
    process.exit(1);
}
const program = findProgram() ?? fail(`this package has no program for ${PLATFORM}. ${ELSEWHERE}`);
const child = spawn(program, process.argv.slice(2), { stdio: "inherit" });
child.on("error", ({ code }) => fail(`cannot run ${program}: ${code}. It needs glibc 2.28 or newer, which Alpine lacks. ${ELSEWHERE}`));
child.on("exit", (code, signal) => process.exit(code ?? 128 + (signal ? constants.signals[signal] : 0)));
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) {
    // A terminal sends Ctrl-C to the program too, and a second signal would cut its shutdown short.
    const hasItAlready = signal === "SIGINT" && [0, 1, 2].some((descriptor) => isatty(descriptor));
    process.on(signal, () => hasItAlready || child.kill(signal));
}
