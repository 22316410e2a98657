// A recorder from a CommonJS file has the type that an ES module expects, although its class has private fields.

import { mailTransport } from "postrider/nodemailer";

declare const recorder: import("postrider", { with: { "resolution-mode": "require" }}).Recorder;
mailTransport(recorder);
