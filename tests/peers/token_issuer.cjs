// An issuer of tokens by client credentials, and a relay with STARTTLS that takes only its tokens with the scope `send`.
// The relay's port is written to `portFile`.

const fs = require("node:fs");
const { SMTPServer } = require("smtp-server");
const serve = require("./serve.cjs");

// The output must begin with the issuer's port, and oidc-provider prints notices.
console.info = console.warn;

serve(async (application, { secret, relayIdentity, portFile }, url) => {
  const { default: Provider } = await import(require.resolve("oidc-provider"));
  const issuer = new Provider(url, {
    clients: [{ client_id: "mill", client_secret: secret, grant_types: ["client_credentials"], response_types: [] }],
    features: { clientCredentials: { enabled: true } },
    scopes: ["read", "send"],
  });
  application.use(issuer.callback());

  const relay = new SMTPServer({
    key: relayIdentity,
    cert: relayIdentity,
    authMethods: ["XOAUTH2"],
    disableReverseLookup: true,
    async onAuth({ username, accessToken }, _session, done) {
      const token = await issuer.ClientCredentials.find(accessToken);
      const maySend = username === "post@mill.example" && token?.scopes.has("send");
      done(null, maySend ? { user: username } : { data: { status: "401", schemes: "bearer", scope: "send" } });
    },
    onData(message, _session, done) {
      message.on("end", done).resume();
    },
  });
  relay.on("error", console.warn);
  relay.listen(0, "127.0.0.1", () => fs.writeFileSync(portFile, String(relay.server.address().port)));
});
