// Prints the public names of the Node.js package, as lines for compare.py.
//
// usage: node node_package.mjs FOLDER     (the folder with package.json)

import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { API, ModifierFlags, SymbolFlags } from "../../target/peers/node_modules/typescript/dist/api/sync/api.js";

/** @import * as ts from "../../target/peers/node_modules/typescript/dist/api/sync/api.js" */

/**
 * A value is an input if the application makes it, and an output if the package does.
 * @typedef {{ at: string, isInput: boolean, within: readonly ts.Type[] }} Place
 */

const folder = resolve(process.argv[2] ?? ".");
const manifest = JSON.parse(readFileSync(`${folder}/package.json`, "utf8"));
const compiler = new API({ cwd: folder });
const [project] = compiler.createSnapshot({ openProjects: [`${folder}/tsconfig.json`] }).getProjects();
if (project === undefined) throw new Error(`${folder} has no tsconfig.json`);
const { checker, program } = project;
/** @type {Set<string>} */
const lines = new Set();

/** @type {(place: Place, step: string) => Place} */
const below = (place, step) => ({ ...place, at: `${place.at} > ${step}` });

/** @type {(symbol: ts.Symbol | undefined) => boolean} */
const isOurs = (symbol) => symbol?.declarations.some((node) => node.path.startsWith(`${folder}/src/`)) ?? false;

/**
 * A host cannot name a member whose key is a symbol of the package, and TypeScript numbers it anew in each run.
 *
 * @type {(symbol: ts.Symbol) => boolean}
 */
function isPublic(symbol) {
  const node = /** @type {{ modifierFlags?: number } | undefined} */ (symbol.declarations[0]?.resolve());
  return !/#|^__@/.test(symbol.name) && !((node?.modifierFlags ?? 0) & ModifierFlags.NonPublicAccessibilityModifier);
}

/** @type {(place: Place, type: ts.Type | undefined, isOneOfMany?: boolean) => void} */
function listType(place, type, isOneOfMany = false) {
  lines.add(place.at);
  if (type === undefined || place.within.includes(type)) return;
  const inside = { ...place, within: [...place.within, type] };
  if (type.isUnionType()) {
    const choices = type.getTypes();
    const hasManyObjects = choices.filter((choice) => choice.getProperties().some(isOurs)).length > 1;
    for (const choice of choices) listType(inside, choice, hasManyObjects);
  } else if (type.isStringLiteralType()) {
    lines.add(`${place.at} > (may be ${JSON.stringify(type.value)})`);
  } else if (type.isIntrinsicType()) {
    // Without the package's node_modules, a type of Node.js such as `Buffer` has the name "error".
    const isListed = place.isInput && !["undefined", "error"].includes(type.intrinsicName);
    if (isListed) lines.add(`${place.at} > (takes ${type.intrinsicName})`);
  } else if (type.isTypeReference() && !isOurs(type.getSymbol())) {
    // A promise or an array stands for its content.
    const [content] = checker.getTypeArguments(type);
    listType(checker.isArrayType(type) ? below(inside, "[]") : inside, content);
  } else if (!(type.isClassOrInterface() && isClass(type.getSymbol()))) {
    listMembers(inside, type, isOneOfMany);
  }
}

/** @type {(symbol: ts.Symbol | undefined) => boolean} */
const isClass = (symbol) => Boolean((symbol?.flags ?? 0) & SymbolFlags.Class);

/** @type {(place: Place, type: ts.Type, isOneOfMany?: boolean) => void} */
function listMembers(place, type, isOneOfMany = false) {
  for (const member of type.getProperties().filter(isOurs).filter(isPublic)) {
    const own = below(place, member.name);
    listType(own, checker.getTypeOfSymbol(member));
    const isOptional = isOneOfMany || member.flags & SymbolFlags.Optional;
    if (!isOptional) lines.add(`${own.at} > (${place.isInput ? "required" : "always there"})`);
  }
  for (const signature of type.getCallSignatures()) {
    listArguments(place, signature);
    listType(below(place, "result"), checker.getReturnTypeOfSignature(signature));
  }
  for (const signature of type.getConstructSignatures()) listArguments(below(place, "new"), signature);
}

/**
 * Callers pass arguments by position, so their names may change.
 * @type {(place: Place, signature: ts.Signature) => void}
 */
function listArguments(place, signature) {
  lines.add(place.at);
  for (const [index, parameter] of signature.getParameters().entries()) {
    const own = { ...below(place, `argument ${index + 1}`), isInput: !place.isInput };
    listType(own, checker.getTypeOfSymbol(parameter));
    const node = /** @type {Record<string, unknown> | undefined} */ (parameter.declarations[0]?.resolve());
    const isOptional = node?.questionToken ?? node?.initializer ?? node?.dotDotDotToken;
    if (own.isInput && !isOptional) lines.add(`${own.at} > (required)`);
  }
}

/** @type {(entry: string, exported: ts.Symbol) => void} */
function listExport(entry, exported) {
  const symbol = exported.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
  const place = { at: `${entry} > ${exported.name}`, isInput: false, within: [] };
  if (symbol.flags & SymbolFlags.Value) {
    lines.add(`${place.at} > (is a value)`);
    listType(place, checker.getTypeOfSymbol(symbol));
  }
  // A constant and a type with one name can stand for a class, as `Recorder` does.
  const declared = symbol.flags & SymbolFlags.Type ? checker.getDeclaredTypeOfSymbol(symbol) : undefined;
  if (declared !== undefined && isClass(declared.getSymbol())) {
    listMembers(below(place, "instance"), declared);
    lines.add(`${place.at} > instance`);
  } else if (declared !== undefined) {
    listNames(place.at, declared);
  }
}

/**
 * A type alone is neither input nor output. The functions that use it say which of its members are required.
 * @type {(at: string, type: ts.Type) => void}
 */
function listNames(at, type) {
  lines.add(at);
  if (type.isStringLiteralType()) lines.add(`${at} > (may be ${JSON.stringify(type.value)})`);
  if (type.isUnionType()) for (const choice of type.getTypes()) listNames(at, choice);
  for (const member of type.getProperties().filter(isOurs)) lines.add(`${at} > ${member.name}`);
}

for (const [path, target] of Object.entries(manifest.exports)) {
  const entry = manifest.name + path.slice(1);
  const file = program.getSourceFile(resolve(folder, target.default.replace(/dist\/(.*)\.js$/, "src/$1.ts")));
  const module = file && checker.getSymbolAtLocation(file);
  if (module === undefined) throw new Error(`src has no module for the entry point ${entry}`);
  lines.add(entry);
  for (const exported of checker.getExportsOfModule(module)) listExport(entry, exported);
}
compiler.close();
console.log([...lines].sort().join("\n"));
