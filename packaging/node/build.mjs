// Compiles src into dist for `import`, and into dist/cjs for `require`. npm runs this when it packs the package, and when
// it installs it from a folder or a git URL.

import { execFileSync, execSync } from "node:child_process";
import { chmodSync, existsSync, rmSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

const COMPILER = "node_modules/typescript/bin/tsc";

process.chdir(fileURLToPath(new URL(".", import.meta.url)));
// npm installs no devDependencies for a folder that it links. The flags overrule those of the npm that runs this script.
if (!existsSync(COMPILER)) {
  const only = "--prefix . --global=false --dry-run=false --include=dev --include=optional";
  execSync(`npm install ${only} --ignore-scripts --no-package-lock --no-audit --no-fund`, { stdio: ["ignore", 2, 2] });
}
rmSync("dist", { recursive: true, force: true });
for (const project of ["tsconfig.json", "tsconfig.cjs.json"]) {
  execFileSync(process.execPath, [COMPILER, "--project", project], { stdio: ["ignore", 2, 2] });
}
writeFileSync("dist/cjs/package.json", '{ "type": "commonjs" }\n');
// npm does this only when it links the command, and a later build would undo it.
chmodSync("dist/launcher.js", 0o755);
