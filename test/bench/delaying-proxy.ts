/** A TCP proxy that makes a local server look distant. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

export interface DelayingProxy {
  readonly url: string;
  /** May be changed while connections are open. */
  roundTripMs: number;
  /** When each connection was opened, by `Date.now()`. */
  readonly openedMs: number[];
  close(): void;
}

export async function delayingProxy(target: string): Promise<DelayingProxy> {
  const { protocol, hostname, port } = new URL(target);
  // TCP and TLS 1.3 take one each. A real TLS handshake is delayed like any other data.
  const handshakeRoundTrips = protocol === "https:" ? 1 : 2;
  const sockets = new Set<Socket>();

  /** Delivers in order, half a round trip after the later of `readyMs` and the arrival. */
  const forward = (from: Socket, to: Socket, readyMs: number): void => {
    let delivered = Promise.resolve();
    const later = (deliver: () => void): void => {
      const dueMs = Math.max(readyMs, performance.now()) + proxy.roundTripMs / 2;
      delivered = delivered.then(async () => {
        if (dueMs > performance.now()) await sleep(dueMs - performance.now());
        deliver();
      });
    };
    sockets.add(from);
    from.on("data", (data) => later(() => to.write(data)));
    from.on("end", () => later(() => to.end()));
    from.on("error", () => later(() => to.destroy()));
    from.on("close", () => sockets.delete(from));
  };

  const settings = { allowHalfOpen: true, noDelay: true };
  const server = createServer(settings, (client) => {
    proxy.openedMs.push(Date.now());
    const upstream = connect({ ...settings, host: hostname, port: Number(port) });
    forward(client, upstream, performance.now() + handshakeRoundTrips * proxy.roundTripMs);
    forward(upstream, client, 0);
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const proxy: DelayingProxy = {
    // A TCP server's address is never a path.
    url: `${protocol}//127.0.0.1:${(server.address() as AddressInfo).port}`,
    roundTripMs: 0,
    openedMs: [],
    close: () => {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
  return proxy;
}
