/** Joins a TCP socket to a forwarded connection. The agent and `rimrock port-forward` both do. */

import type { Socket } from "node:net";
import type { ForwardedConnection } from "../../worker/sdk/task-io/tunnel.ts";

/** How long a socket's peer has to read the data that arrived before a connection broke. */
const GRACE_MS = 2_000;

/** At an exit the kernel would close them normally, and their data would look complete. */
const open = new Set<Socket>();
let isExitWatched = false;

/** Resolves when the socket is closed. If either side breaks, the other is reset. */
export async function splice(socket: Socket, connection: ForwardedConnection): Promise<void> {
  if (socket.destroyed) return connection.reset();
  if (!isExitWatched) process.once("exit", () => open.forEach(reset));
  isExitWatched = true;
  open.add(socket);
  socket.allowHalfOpen = true;
  socket.setNoDelay(true);
  socket.on("error", () => {});
  const closed = new Promise((resolve) => socket.once("close", resolve));
  const sending = send(socket, connection).catch(() => connection.reset());
  const delivering = deliver(connection, socket).catch(() => {
    connection.reset();
    reset(socket);
  });
  let grace: NodeJS.Timeout | undefined;
  void connection.closed.then((error) => {
    if (error === undefined || socket.destroyed) return;
    grace = setTimeout(reset, GRACE_MS, socket);
    void delivering.then(() => reset(socket));
  });
  await closed;
  // After an error nothing more can be sent, and a peer that is not reading would never notice.
  if (!socket.readableEnded || !socket.writableFinished) connection.reset();
  clearTimeout(grace);
  await Promise.all([sending, delivering]);
  open.delete(socket);
}

export function reset(socket: Socket): void {
  if (socket.destroyed) return;
  // libuv cannot reset a socket that is shutting down. Its peer has all the data by then.
  if (socket.writableEnded) socket.destroy();
  else socket.resetAndDestroy();
}

async function send(socket: Socket, connection: ForwardedConnection): Promise<void> {
  for await (const data of socket.iterator({ destroyOnReturn: false }))
    await connection.write(data);
  // libuv reports a reset that arrives together with data as a normal end. An empty write tells.
  if (socket.writable && socket.writableLength === 0) await write(socket, new Uint8Array());
  connection.end();
}

async function deliver(connection: ForwardedConnection, socket: Socket): Promise<void> {
  for (let data = await connection.read(); data; data = await connection.read())
    await write(socket, data);
  socket.end();
}

function write(socket: Socket, data: Uint8Array): Promise<void> {
  return new Promise((resolve, reject) =>
    socket.write(data, (error) => (error ? reject(error) : resolve())),
  );
}
