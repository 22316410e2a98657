// Jest runs this in its sandbox, without any configuration.

const { Pool } = require("pg");
const { Recorder } = require("postrider");
const { recordedMail } = require("postrider/testing");

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
afterAll(() => pool.end());

test.each([
  ["buffer", Buffer.from("%PDF")],
  ["array", new Uint8Array([37, 80, 68, 70])],
  ["encoded", new TextEncoder().encode("%PDF")],
])("a sealed mail with a file from a %s is read back", async (name, content) => {
  const to = `${name}@example.com`;
  await new Recorder(pool).sendMail({
    to,
    subject: "Invoice",
    text: "7",
    attachments: [{ filename: "a.pdf", content }],
  });
  const [mail] = await recordedMail(pool, { to });
  expect([mail.subject, Buffer.from(mail.attachments[0].content).toString()]).toEqual(["Invoice", "%PDF"]);
});

test("a mistake is an error with its code", async () => {
  const refused = new Recorder(pool).sendMail({ to: "ada@example.com", subject: "a\nb", text: "c" });
  await expect(refused).rejects.toMatchObject({ code: "22023" });
});
