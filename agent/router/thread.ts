/** The router's side of its thread. `router.ts` is the agent's side. */

import type { MessagePort } from "node:worker_threads";
import { Counts } from "./counts.ts";
import { limitsOfProcess } from "./limits.ts";
import { RouterServer } from "./server.ts";
import { RouteTable, type TableChange } from "./table.ts";

export interface ThreadOptions {
  readonly ip: string;
  /** It takes the first that is not in use. */
  readonly ports: readonly number[];
  readonly hasLocalNames: boolean;
  readonly counts: SharedArrayBuffer;
  readonly table: TableChange;
}

export type ToThread = TableChange | "CLOSE";

/** Posts one message: the result of listening. The thread ends if that failed, or after CLOSE. */
export async function runRouterThread(agent: MessagePort, options: ThreadOptions): Promise<void> {
  const { ip, ports, counts } = options;
  const table = new RouteTable(options);
  table.apply(options.table);
  const server = new RouterServer(table, limitsOfProcess(), new Counts(counts));
  for (const [index, port] of ports.entries()) {
    const listening = await server.listen({ ip, port });
    if (!listening.ok && listening.error === "EADDRINUSE" && index < ports.length - 1) continue;
    agent.postMessage(listening);
    if (listening.ok) break;
    return;
  }
  agent.on("message", (message: ToThread) => {
    // In a thread, `exit` ends only that thread.
    if (message === "CLOSE") void server.close().then(() => process.exit());
    else table.apply(message);
  });
}
