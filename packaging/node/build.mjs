// Compiles src into dist for `import`, and into dist/cjs for `require`. Run it after a change of src, and commit dist:
// many installers run no script of a dependency. scripts/check/packages.sh fails if dist is stale.
//
// Two copies in one application would each have their own classes, which breaks `instanceof`. So package.json gives
// `require` the ES modules too: by "module-sync" in Node.js, and by "module" in bundlers. Jest needs the other copy.

import { execFileSync, execSync } from "node:child_process";
import { chmodSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename } from "node:path";
import { fileURLToPath } from "node:url";

const COMPILER = "node_modules/typescript/bin/tsc";

process.chdir(fileURLToPath(new URL(".", import.meta.url)));
if (!existsSync(COMPILER)) {
  const only = "--prefix . --global=false --dry-run=false --include=dev --include=optional";
  execSync(`npm install ${only} --ignore-scripts --no-package-lock --no-audit --no-fund`, { stdio: ["ignore", 2, 2] });
}
rmSync("dist", { recursive: true, force: true });
for (const project of ["tsconfig.json", "tsconfig.cjs.json"]) {
  execFileSync(process.execPath, [COMPILER, "--project", project], { stdio: ["ignore", 2, 2] });
}
writeFileSync("dist/package.json", '{ "type": "module" }\n');
writeFileSync("dist/cjs/package.json", '{ "type": "commonjs" }\n');
// Classes with private fields fit only their own declaration, so both copies share one.
for (const entry of Object.values(JSON.parse(readFileSync("package.json", "utf8")).exports)) {
  const file = basename(entry.default, ".js");
  writeFileSync(`dist/${file}.d.ts`, `export * from "./cjs/${file}.js";\n`);
}
// npm does this only when it links the command, and a later build would undo it.
chmodSync("dist/launcher.js", 0o755);
