/** A task for port forwards. It greets each client, whose first byte picks a behavior. */
import { createHash } from "node:crypto";
import { createServer } from "node:net";

createServer({ allowHalfOpen: true }, async (socket) => {
  socket.on("error", () => {});
  socket.write(`${process.env.MESOS_TASK_ID}\n`);
  await new Promise((resolve) => socket.once("readable", resolve));
  const mode = String(socket.read(1));
  if (mode === "e") socket.pipe(socket);
  else if (mode === "r") socket.write("partial", () => socket.resetAndDestroy());
  else if (mode === "h") {
    const hash = createHash("sha256");
    socket.on("data", (data) => hash.update(data)).on("end", () => socket.end(hash.digest("hex")));
  } else socket.end();
}).listen(Number(process.argv[2]), "127.0.0.1");
