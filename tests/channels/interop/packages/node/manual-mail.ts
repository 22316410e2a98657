// Records an invoice, a newsletter and three codes. try_tarball.py puts the manual's examples in place
// of their comments.
// biome-ignore-all lint/correctness/noUnusedVariables: the examples use them

const [pdf, readers] = [Buffer.from("%PDF"), [{ address: "readers@club.test", token: "Zq71" }]];
// The manual: Your own mail

const alone = recorder.on(pool);
const code = { subject: "Your code", text: "It is 493817.", maxAge: 300 };
const ask = () => alone.sendMail({ to: "max@club.test", ...code, dedupKey: "sign-in code", replace: true });
const ids = [...(await ask()), ...(await ask()), ...(await ask())];
for (const { status, lastError } of await alone.results(ids)) {
  console.log(status, lastError);
}

// The manual: Tests
await pool.end();
