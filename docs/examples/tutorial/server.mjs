// Counts visits in Redis.
import http from "node:http";
import net from "node:net";
import readline from "node:readline";

const { HOST, PASSWORD, PORT_HTTP } = process.env;
const db = { host: process.env.RIMROCK_SERVICE_DB_HOST, port: process.env.RIMROCK_SERVICE_DB_PORT };

async function countVisit() {
  const redis = net.connect(db);
  try {
    redis.write(`AUTH ${PASSWORD}\r\nINCR visits\r\n`);
    for await (const line of readline.createInterface({ input: redis })) {
      if (line.startsWith("-")) throw new Error(line.slice(1));
      if (line.startsWith(":")) return Number(line.slice(1));
    }
    throw new Error("the connection was closed");
  } finally {
    redis.end();
  }
}

const server = http.createServer(async (request, response) => {
  if (request.url === "/health") return response.end("ok\n");
  // Browsers also ask for an icon, which is not a visit.
  if (request.url !== "/") return response.writeHead(404).end("Not found\n");
  try {
    const visit = await countVisit();
    console.log(`Counted visit ${visit}`);
    response.end(`Visit ${visit}, served by ${HOST}\n`);
  } catch (error) {
    console.error(error);
    response.writeHead(503).end(`The database is unavailable: ${error.message}\n`);
  }
});
server.listen(PORT_HTTP);
