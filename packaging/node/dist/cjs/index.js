"use strict";
/** Records mail, webhooks and logouts for Postrider on your own connection, so that they commit with your change. */
Object.defineProperty(exports, "__esModule", { value: true });
exports.SealKey = exports.SealError = exports.Recorder = void 0;
var recorder_js_1 = require("./recorder.js");
Object.defineProperty(exports, "Recorder", { enumerable: true, get: function () { return recorder_js_1.Recorder; } });
var seal_js_1 = require("./seal.js");
Object.defineProperty(exports, "SealError", { enumerable: true, get: function () { return seal_js_1.SealError; } });
Object.defineProperty(exports, "SealKey", { enumerable: true, get: function () { return seal_js_1.SealKey; } });
