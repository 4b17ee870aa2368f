/** Explains a refused check by the ports that the task does listen on. */

import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import type { CheckResult } from "../core/check-plan.ts";
import { hasPort } from "../core/docker-spec.ts";
import { readIfReadable } from "../system/files.ts";
import { hasOtherNetwork, REFUSED } from "./network.ts";

/** A socket in state 0A, except that of Docker's DNS server at 127.0.0.11. */
const LISTENING = / (?!0B00007F)\w+:(\w{4}) \S+ 0A /g;
const PORTS_NAMED = 5;

/** `pid`: any process of the task. On the host's network, other programs listen too. */
export function withListeningPorts(
  result: CheckResult,
  port: number,
  { task, pid }: { readonly task: mesos.TaskInfo; readonly pid?: number },
): CheckResult {
  if (!("why" in result) || !result.why?.startsWith(REFUSED)) return result;
  if (pid === undefined || !hasOtherNetwork(pid)) return result;
  const table = ["tcp", "tcp6"].map((name) => readIfReadable(`/proc/${pid}/net/${name}`)).join();
  const all = Array.from(table.matchAll(LISTENING), ([, hex = ""]) => Number.parseInt(hex, 16));
  if (all.length === 0 || all.includes(port)) return result;
  const hostPort = all.find((each) => hasPort(task.resources ?? [], each));
  const hint =
    hostPort === undefined
      ? `the task listens only on port ${[...new Set(all)].slice(0, PORTS_NAMED).join(", ")}`
      : `the task listens on ${hostPort}, which is its host port; make it listen on the container port ${port}`;
  return { ...result, why: `${result.why}; ${hint}` };
}
