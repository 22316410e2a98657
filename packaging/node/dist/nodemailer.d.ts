export * from "./cjs/nodemailer.js";
