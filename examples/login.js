// A login service in Node.js. A session ends, and everyone who must know is told, in one transaction.
//
//     npm install --no-save pg
//     psql "$DATABASE_URL" -c 'create table sessions (id text primary key, account text, email text, company text)'
//     PORT=3000 node examples/login.js
//     curl -X DELETE http://127.0.0.1:3000/sessions/s1
//
// `postrider serve` sends the messages: see docs/sql.md.
const http = require("node:http");
const { Pool } = require("pg");

const pool = new Pool({ connectionString: process.env.DATABASE_URL });

async function end(session) {
  const client = await pool.connect();
  try {
    await client.query("begin");
    const ended = "delete from sessions where id = $1 returning account, email, company";
    const { rows } = await client.query(ended, [session]);
    for (const { account, email, company } of rows) {
      const notice = { handle: account, title: "You are signed out", text: "Your session was ended.", page: "https://id.example" };
      await client.query("select postrider.log_out($1, session => $2)", [account, session]);
      await client.query("select postrider.send_email($1, 'alert', $2)", [email, notice]);
      await client.query("select postrider.send_webhook($1, 'session.ended', $2)", [company, { account }]);
    }
    await client.query("commit");
    return rows.length > 0;
  } catch (error) {
    await client.query("rollback");
    throw error;
  } finally {
    client.release();
  }
}

const server = http.createServer(async (request, response) => {
  const session = request.method === "DELETE" && request.url.match(/^\/sessions\/(\w+)$/)?.[1];
  try {
    response.writeHead(session && (await end(session)) ? 204 : 404).end();
  } catch (error) {
    console.error(error);
    response.writeHead(500).end();
  }
});
server.listen(process.env.PORT ?? 3000, "127.0.0.1", () => console.log(`http://127.0.0.1:${server.address().port}`));
