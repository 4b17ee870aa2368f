/** `rimrock start`: a cluster on this machine, kept up until Ctrl-C. */

import { setTimeout as sleep } from "node:timers/promises";
import { isWhollyOpen, type Realm } from "../../../../worker/api/realms.ts";
import { DEFAULT_ROUTER_PORT, routerOf } from "../../../../worker/protocol/agents/router.ts";
import {
  STRICT_DEFAULTS,
  STRICT_HEAP_MB,
  STRICT_PATH,
} from "../../../../worker/protocol/cloudflare/strict.ts";
import { shortId } from "../../../../worker/protocol/ids.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import { formatCount } from "../../../../worker/std/readable.ts";
import { shellQuoted } from "../../../../worker/std/shell-words.ts";
import type { Cluster, ClusterOptions } from "../../../dev/cluster.ts";
import { adminTokenPath } from "../../../dev/root-secret.ts";
import {
  type CommandContext,
  defineCommand,
  fail,
  failUsage,
  requireLinux,
} from "../../toolkit/command.ts";
import { plainResources, scalarIn } from "../../toolkit/terminal/print.ts";
import { administratorAt, hasOtherLogin, planAccess, reportAccess } from "./access.ts";
import { watchCaller, watchNpm } from "./parent.ts";
import { accessFlags, respellMesosSwitch } from "./realms.ts";

const DEFAULT_PORT = 5050;
const MAX_PORT = 65_535;
/** More agents would share too little of one machine to be of use. */
const MAX_AGENTS = 64;
const AGENTS_JOIN_MS = 10_000;
const ASK_EVERY_MS = 50;
/** For machines, and for a program that waits on a computer that is busy with other tests. */
const PATIENT_JOIN_MS = 60_000;
const DEFAULT_DATA = ".rimrock";

export const start = defineCommand({
  name: "start",
  summary: "Start a local cluster: a master and agents on this machine",
  description: `Runs in the foreground. Ctrl-C stops the cluster and its tasks. The cluster's state is kept in
the --data directory, and the next start resumes from it. The administrator token is in the file
admin-token in that directory.

With --docker, each agent is a machine of its own: a Docker container that can run images, volumes
and Compose projects. These containers are as powerful as root. See docs/guides/docker.md.

With --temporary, the cluster is for one test run. It uses a temporary directory and free ports,
and prints one line of JSON with its "url" once all agents have joined. When it is stopped, or the
program that started it ends, it removes its tasks and files. See docs/guides/testing.md.

The first agent runs an HTTP router on 127.0.0.1, at which each service with a TCP port gets a URL
such as http://web.localhost:${DEFAULT_ROUTER_PORT}. See docs/guides/ingress.md.

On a loopback address, authentication is disabled by default. --credentials or RIMROCK_OPEN=no
requires it for every API; each --authenticate_http_* flag requires it for one API only, as in
Mesos. On any other --host, or with --trusted-proxy, you must either require authentication or pass
--open. Once enabled, authentication stays required on later starts, unless you pass --open. To run
a cluster permanently, see docs/guides/self-hosting.md.

The --authenticate_* flags also accept the forms --FLAG=true, --FLAG=false and --no-FLAG.`,
  flags: {
    port: {
      kind: "integer",
      placeholder: "N",
      help: `port to listen on; 0 picks a free port (default: ${DEFAULT_PORT}, or 0 with --temporary)`,
      minimum: 0,
      maximum: MAX_PORT,
    },
    host: {
      kind: "text",
      placeholder: "ADDRESS",
      help: "address to listen on; 0.0.0.0 needs --credentials or --open",
      fallback: "127.0.0.1",
    },
    router: {
      kind: "text",
      placeholder: "PORT",
      help: `port of the services' URLs, or off (default: ${DEFAULT_ROUTER_PORT}, or a free port)`,
    },
    agents: {
      kind: "integer",
      placeholder: "N",
      help: "number of local agents, which split this machine's resources",
      minimum: 0,
      maximum: MAX_AGENTS,
      fallback: 2,
    },
    data: {
      kind: "text",
      placeholder: "DIR",
      help: `directory for the cluster's state (default: ${DEFAULT_DATA})`,
    },
    temporary: {
      kind: "switch",
      help: "keep nothing, print the address as JSON, and end with the parent process",
    },
    docker: {
      kind: "switch",
      help: "run each agent in a Docker container, so that images and Compose work without root",
    },
    containerizer: {
      kind: "text",
      placeholder: "NAME",
      help: "task runtime: process (no isolation; the default) or cgroups (needs root)",
    },
    cpus: {
      kind: "number",
      placeholder: "N",
      help: "CPUs per agent",
      minimum: 0.001,
    },
    mem: {
      kind: "size",
      placeholder: "SIZE",
      help: "memory per agent, such as 2GB; a plain number means MB",
      minimum: 1,
    },
    strict: {
      kind: "switch",
      help: "imitate Cloudflare's limits, latencies and cut streams, for testing",
    },
    ...accessFlags,
  },
  respell: respellMesosSwitch,
  examples: [
    "rimrock start",
    "rimrock start --docker",
    "rimrock start --agents 4 --cpus 1 --mem 512 --port 0",
    "rimrock start --port 0 --temporary",
    "rimrock start --host 0.0.0.0 --credentials credentials.json --acls acls.json",
  ],
  isLocal: true,
  run: async (given, context) => {
    const { temporary, docker } = given;
    if (process.platform === "win32") fail("on Windows, run a local cluster in WSL 2");
    if (!docker) requireLinux();
    if (temporary && given.data !== undefined)
      failUsage("--temporary uses a directory of its own: remove --data, or set TMPDIR instead");
    const interrupted = untilInterrupted(context, { temporary });
    // Loaded here, so that the other commands start sooner.
    const { mesosContainerizerKinds } = await import("../../../containerizer/index.ts");
    const { startCluster } = await import("../../../dev/cluster.ts");
    const { temporaryFolderPath } = await import("../../../dev/temporary-folder.ts");
    const values = {
      ...given,
      containerizer: given.containerizer ?? (docker ? "cgroups" : "process"),
      port: given.port ?? (temporary ? 0 : DEFAULT_PORT),
      data: given.data ?? (temporary ? temporaryFolderPath() : DEFAULT_DATA),
    };
    checkContainerizer(values, mesosContainerizerKinds);
    const router = routerChoice(values);
    const access = planAccess(values, context);
    // Starting removes the credentials from this process's environment.
    const environment = { ...context.environment };
    const interruption = new AbortController();
    void interrupted.then(() => interruption.abort());
    const starting = startCluster({
      ...values,
      signal: interruption.signal,
      router,
      trustedProxies: values["trusted-proxy"],
      openRealms: access.open,
      prepare: access.prepare,
      dataDir: values.data,
      isTemporary: temporary,
      report: (line) => context.terminal.err(`${line}\n`),
    }).catch((error: unknown) => {
      if (!interruption.signal.aborted) throw error;
    });
    // Children that have already started end with this process, but a folder has to be removed.
    const cluster = await (temporary ? starting : Promise.race([starting, interrupted]));
    if (cluster === undefined) return 0;
    try {
      reportAccess(access, values.host, context);
      if (values.strict) context.terminal.err(strictBanner(cluster.url));
      const facts = { ...values, open: access.open, hasRouter: router !== undefined };
      await Promise.race([announce(cluster, facts, { ...context, environment }), interrupted]);
      await interrupted;
    } finally {
      await cluster.stop();
    }
    return 0;
  },
});

function checkContainerizer(
  { containerizer, docker, agents }: { containerizer: string; docker: boolean; agents: number },
  kinds: readonly string[],
): void {
  if (!kinds.includes(containerizer)) {
    const hint = containerizer === "docker" ? "; to run containers, use --docker" : "";
    failUsage(`--containerizer must be one of ${kinds.join(", ")}, not "${containerizer}"${hint}`);
  }
  if (docker && containerizer !== "cgroups")
    failUsage("--docker runs tasks in cgroups: remove --containerizer");
  if (!docker && containerizer === "cgroups" && agents > 0 && process.geteuid?.() !== 0)
    fail("--containerizer cgroups needs root: use --docker instead, or run this command with sudo");
}

function routerChoice(values: {
  router?: string;
  port: number;
  agents: number;
  temporary: boolean;
}): ClusterOptions["router"] {
  const { router, port, agents } = values;
  const wantsFreePort = values.temporary || port === 0 || port === DEFAULT_ROUTER_PORT;
  if (router === undefined) return wantsFreePort ? 0 : "DEFAULT";
  if (router === "off") return undefined;
  if (!/^\d+$/.test(router) || Number(router) > MAX_PORT)
    failUsage(`--router takes a port from 0 to ${MAX_PORT}, or off, not "${router}"`);
  if (agents === 0) failUsage("--router needs an agent to run in; remove --agents 0");
  if (port !== 0 && Number(router) === port)
    failUsage(`--router and --port are both ${port}; the router needs a port of its own`);
  return Number(router);
}

/** Resolves on the first Ctrl-C, or when the process that the cluster belongs to has ended. */
function untilInterrupted(
  context: CommandContext,
  { temporary }: { temporary: boolean },
): Promise<void> {
  const { environment, onInterrupt, onReaderGone } = context;
  return new Promise((resolve) => {
    let asked = false;
    onReaderGone(resolve);
    onInterrupt(() => {
      // No child outlives this process, so a second Ctrl-C can simply exit.
      if (asked) process.exit(1);
      asked = true;
      resolve();
    });
    if (temporary) watchCaller(resolve);
    // npm does not forward every signal.
    else if (environment.npm_command !== undefined) watchNpm(resolve);
  });
}

interface Facts {
  readonly agents: number;
  readonly data: string;
  readonly open: readonly Realm[];
  readonly temporary: boolean;
  readonly docker: boolean;
  readonly hasRouter: boolean;
}

async function announce(cluster: Cluster, facts: Facts, context: CommandContext): Promise<void> {
  const { url } = cluster;
  const { agents, data, open, temporary, docker } = facts;
  const { terminal, environment } = context;
  const json = context.json || temporary;
  const operator = administratorAt(url, data);
  if (!json) terminal.out(`Rimrock runs at ${url}, with its data in ${data}\nWeb UI: ${url}/ui/\n`);
  const list = () =>
    activeAgents(operator).catch((error: unknown) => {
      // The control plane is restarting; ask again.
      if (SchedulerError.is(error)) return [];
      throw error;
    });
  type Joined = Awaited<ReturnType<typeof list>>;
  const routerIn = (listed: Joined) => listed.find((it) => it.router?.hasLocalNames)?.router;
  const missing = (listed: Joined): number => agents - cluster.removedAgents - listed.length;
  // After a restart, agents that were started by hand may be back before the router's agent.
  const hasRouter = (listed: Joined): boolean =>
    agents === 0 || cluster.removedAgents > 0 || !facts.hasRouter || routerIn(listed) !== undefined;
  const patient = temporary || docker;
  const joining = waitForAgents(0, list, {
    isComplete: (listed) => missing(listed) <= 0 && hasRouter(listed),
    ...(patient && { withinMs: PATIENT_JOIN_MS }),
  });
  const failure = cluster.agentFailed.then(() => "FAILED" as const);
  const outcome = await (patient ? Promise.race([joining, failure]) : joining);
  const joined = outcome === "FAILED" ? await list() : outcome;
  if ((temporary || outcome === "FAILED") && missing(joined) > 0) {
    const { logTails } = await import("../../../dev/temporary-folder.ts");
    for (const line of logTails(data)) terminal.err(`${line}\n`);
    fail(
      `${missing(joined)} of ${formatCount(agents, "agent")} did not join the cluster; see their logs above`,
    );
  }
  const router = routerIn(joined);
  if (json) {
    const listed = joined.map(({ id, resources }) => ({ id, resources }));
    const routerUrl = router && `http://${router.ip}:${router.port}`;
    terminal.out(`${JSON.stringify({ url, data, agents: listed, open, router: routerUrl })}\n`);
    return;
  }
  if (router) terminal.out(`Router for services: http://SERVICE.localhost:${router.port}\n`);
  for (const { id, resources } of joined) {
    const [cpus, mem] = [scalarIn(resources, "cpus"), scalarIn(resources, "mem")];
    terminal.out(`  agent ${shortId(id)}: ${cpus} CPUs, ${mem} MB\n`);
  }
  if (joined.length < agents) {
    terminal.err(
      `${agents - joined.length} of ${formatCount(agents, "agent")} have not joined the cluster; see their logs in ${data}/logs\n`,
    );
  }
  const needsToken = !isWhollyOpen(open) || hasOtherLogin(url, environment);
  const lines = nextSteps(url, open, needsToken ? adminTokenPath(data) : undefined);
  terminal.out(`\n${lines.join("\n")}\nPress Ctrl-C to stop the cluster and its tasks.\n`);
}

function strictBanner(url: string): string {
  const { depthLimit, subrequestLimit, callLatencyMs, commitLatencyMs } = STRICT_DEFAULTS;
  const { evictAfterMs, heldBodyBytes, cutAfterMs } = STRICT_DEFAULTS;
  return `Strict mode: this cluster behaves like a hosted one, and imitates Cloudflare.
  limits   a ${STRICT_HEAP_MB} MB heap, call depth ${depthLimit}, ${subrequestLimit} subrequests per request
  time     ${callLatencyMs} ms each way to an object, ${commitLatencyMs} ms per commit; the clock stops while code runs
  objects  evicted after ${evictAfterMs / 1_000} s without events, even with timers
  network  streams are cut about every ${cutAfterMs / 60_000} min, the first ${heldBodyBytes / 1_024} kB of a body are held back,
           and disconnects are noticed late
  Counts and settings: ${url}${STRICT_PATH}

`;
}

/** Every command names the master, because it would otherwise reach the current context. */
function nextSteps(url: string, open: readonly Realm[], tokenFile: string | undefined): string[] {
  // Outside a project, npx may not find a global install, and would then search the registry.
  const isGlobal = /(?<!node_modules\/\.bin)\/rimrock$/.test(process.argv[1] ?? "");
  const npx = isGlobal ? "" : "npx ";
  const master = `--master ${url}`;
  const token = tokenFile && ` --token-file ${shellQuoted(tokenFile)}`;
  const flags = `${master}${token ?? ""}`;
  const join = open.includes("agents")
    ? ""
    : ` --join "$(${npx}rimrock token create --kind join ${flags})"`;
  return [
    "Try these in another terminal:",
    `  ${npx}rimrock run ${flags} --cpus 0.1 --mem 32 -- sh -c 'echo hello; sleep 1; exit 3'`,
    `  ${npx}rimrock agent list ${flags}`,
    ...(token
      ? [
          "To save the address and token, so that you can omit both flags:",
          `  ${npx}rimrock login ${url}${token}`,
        ]
      : []),
    ...(process.platform === "linux"
      ? [
          "To add an agent whose tasks keep running when you stop this command:",
          `  ${npx}rimrock-agent ${master}${join}`,
        ]
      : []),
  ];
}

/** Waits until all agents have joined or time runs out, and returns those that joined. */
export async function waitForAgents<T>(
  count: number,
  list: () => Promise<T[]>,
  options: { readonly withinMs?: number; readonly isComplete?: (joined: T[]) => boolean } = {},
): Promise<T[]> {
  const { withinMs = AGENTS_JOIN_MS, isComplete = () => true } = options;
  const deadlineMs = performance.now() + withinMs;
  for (;;) {
    const joined = await list();
    if ((joined.length >= count && isComplete(joined)) || performance.now() > deadlineMs)
      return joined;
    await sleep(ASK_EVERY_MS);
  }
}

export async function activeAgents(operator: Operator, signal?: AbortSignal) {
  const { get_agents } = await operator.ask({ type: "GET_AGENTS" }, { signal });
  const active = get_agents?.agents?.filter((agent) => agent.active) ?? [];
  return active.map(({ agent_info: { id, resources, attributes } }) => ({
    id: id?.value ?? "",
    resources: plainResources(resources),
    router: routerOf(attributes),
  }));
}
