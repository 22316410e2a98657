export * from "./cjs/oidc-provider.js";
