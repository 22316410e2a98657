// Serves a SCIM server's request handler, as tests/channels/scim/server.rs expects it.

const http = require("node:http");

/** Prints the port, and ends the process when its input ends. `GET /store` answers with `readStore()`. */
module.exports = (handler, readStore) => {
  const server = http.createServer(async (request, response) => {
    if (request.url !== "/store") return handler(request, response);
    response.end(JSON.stringify(await readStore()));
  });
  server.listen(0, "127.0.0.1", () => console.log(server.address().port));
  process.stdin.on("end", () => process.exit()).resume();
};
