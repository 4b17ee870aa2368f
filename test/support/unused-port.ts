import { randomInt } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:net";

const given = new Set<number>();

/** A port that stays free for a while: below those that agents offer and the kernel hands out. */
export async function unusedPort(): Promise<number> {
  for (;;) {
    const port = randomInt(11_000, 20_000);
    if (given.has(port)) continue;
    given.add(port);
    const server = createServer().listen(port, "127.0.0.1");
    const isFree = await once(server, "listening").catch(() => false);
    server.close();
    if (isFree) return port;
  }
}
