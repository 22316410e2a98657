// Uses the transport in each way that the manual names. try_tarball.py puts the manual's examples in place
// of their comments.

// The manual: Nodemailer

const client = await pool.connect();
try {
  await client.query("begin");
  const message = {
    to: "bob@club.test",
    subject: "Your order",
    text: "Thank you.",
    postrider: { transaction: client },
  };
  await transporter.sendMail(message);
  await client.query("commit");
} catch (error) {
  await client.query("rollback");
  throw error;
} finally {
  client.release();
}

const newsletters = nodemailer.createTransport(mailTransport(recorder.on(pool), { bulk: true }));
await newsletters.sendMail({ bcc: ["reader@club.test"], subject: "News in May", text: "We have moved." });

const postrider = { dedupKey: "sign-in code", replace: true, maxAge: 300 };
const code = { to: "code@club.test", subject: "Your code", text: "It is 493817.", postrider };
await transporter.sendMail(code);

// The manual: Auth.js
export const end = () => pool.end();
