export * from "./cjs/better-auth.js";
