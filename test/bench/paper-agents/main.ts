/** `npm run paper-agents`: emulates thousands of agents against a local control plane. */
import { parseArgs } from "node:util";
import { linkModes } from "../../../agent/host/link/socket-transport.ts";
import { AGENTS_PER_SOCKET } from "../../../worker/protocol/link/frames.ts";
import { parseDurationMs } from "../../../worker/std/duration.ts";
import { type FleetOptions, PaperFleet } from "./fleet.ts";

const USAGE = `npm run paper-agents -- --master URL [OPTIONS]

Emulates agents that register, poll and report, but run nothing. A task whose command is
"sleep N" finishes after N seconds. Each agent holds up to two connections (see ulimit -n).
Prints a status line every 5 seconds, until Ctrl-C.

  --master URL              the http:// address that rimrock start prints
  --agents N                how many (default: 1000)
  --resources TEXT          of each agent (default: cpus:4;mem:8192)
  --task-duration DURATION  of all other tasks, such as 30secs (default: until killed)
  --link KIND               auto, socket or poll, as for a real agent (default: auto)
  --agents-per-link N       how many share a socket, up to ${AGENTS_PER_SOCKET} (default: 1)
  --help`;

const STATUS_INTERVAL_MS = 5_000;

function readOptions(): FleetOptions & { readonly master: string } {
  const { values } = parseArgs({
    options: {
      master: { type: "string", default: "" },
      agents: { type: "string", default: "1000" },
      resources: { type: "string", default: "cpus:4;mem:8192" },
      "task-duration": { type: "string" },
      link: { type: "string", default: "auto" },
      "agents-per-link": { type: "string", default: "1" },
      help: { type: "boolean" },
    },
  });
  if (values.help) {
    console.log(USAGE);
    process.exit(0);
  }
  const { master, resources, "task-duration": duration } = values;
  if (!master.startsWith("http://")) throw new Error("--master needs an http:// address");
  const agents = Number(values.agents);
  if (!Number.isInteger(agents) || agents < 1) throw new Error("--agents needs a number from 1");
  const link = linkModes.find((mode) => mode === values.link);
  if (link === undefined) throw new Error(`--link needs one of ${linkModes.join(", ")}`);
  const agentsPerLink = Number(values["agents-per-link"]);
  if (!Number.isInteger(agentsPerLink) || agentsPerLink < 1 || agentsPerLink > AGENTS_PER_SOCKET)
    throw new Error(`--agents-per-link needs a number from 1 to ${AGENTS_PER_SOCKET}`);
  const options = { master, agents, resources, link, agentsPerLink };
  if (duration === undefined) return options;
  const parsed = parseDurationMs(duration);
  if (!parsed.ok || parsed.value < 0) throw new Error("--task-duration needs a time like 30secs");
  return { ...options, taskMs: parsed.value };
}

try {
  const options = readOptions();
  const fleet = new PaperFleet(options.master);
  setInterval(() => console.log(fleet.status()), STATUS_INTERVAL_MS);
  for (const signal of ["SIGINT", "SIGTERM"]) {
    process.on(signal, () => {
      console.log(fleet.status());
      process.exit(0);
    });
  }
  const startMs = performance.now();
  await fleet.add(options);
  const tookMs = Math.round(performance.now() - startMs);
  console.log(`${options.agents} agents registered in ${tookMs} ms`);
  let wasLinked = fleet.isLinked;
  setInterval(() => {
    if (fleet.isLinked && !wasLinked) console.log("all sockets are open again");
    wasLinked = fleet.isLinked;
  }, 20);
} catch (error) {
  console.error(`paper-agents: ${error instanceof Error ? error.message : error} (see --help)`);
  process.exit(1);
}
