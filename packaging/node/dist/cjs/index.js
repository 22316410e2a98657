"use strict";
/** Records mail, webhooks and logouts for Postrider on your own connection, so that they commit with your change. */
Object.defineProperty(exports, "__esModule", { value: true });
exports.Recorder = exports.SealKey = exports.SealError = void 0;
const recorder_js_1 = require("./recorder.js");
var seal_js_1 = require("./seal.js");
Object.defineProperty(exports, "SealError", { enumerable: true, get: function () { return seal_js_1.SealError; } });
Object.defineProperty(exports, "SealKey", { enumerable: true, get: function () { return seal_js_1.SealKey; } });
/** Make one with `new Recorder()`, and record with `recorder.on(transaction)`. */
exports.Recorder = recorder_js_1.Recorder;
