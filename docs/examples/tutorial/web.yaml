kind: service
name: web
cpus: 0.1
mem: 128M
ports: [http]
env:
  DB_NAME: _redis._db._tcp.marathon.mesos   # the port "redis" of the service "db"
  PASSWORD: {secret: db-password}
healthChecks:
  - {path: /health, intervalSeconds: 1}
constraints: [[hostname, UNIQUE]]           # at most one instance per machine
rimrock: {crashLimit: 3}                    # roll an update back after three crashes
# The program is inline so that the tutorial needs no image registry or file server.
# A real service would use `image` or `fetch`.
command:
  - node
  - -e
  - |
    const { Resolver } = require("node:dns/promises");
    const http = require("node:http");
    const net = require("node:net");
    const readline = require("node:readline");
    const { DB_NAME, PASSWORD, PORT_HTTP, HOST } = process.env;

    const dns = new Resolver();
    dns.setServers(["127.0.0.1:8053"]); // the agent on this machine

    async function countVisit() {
      // Look the database up for each connection, because its address can change.
      const [{ name, port }] = await dns.resolveSrv(DB_NAME);
      const [address] = await dns.resolve4(name);
      const redis = net.connect(port, address);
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
