/** The machines that run Caddy: which ones to use, and what each of them holds. */

import { INGRESS_SERVICE, SHARING, type SharingReport } from "../../protocol/agents/router.ts";
import type { Service } from "../../protocol/services/answers.ts";
import { sleep } from "../clock.ts";
import { type Context, fail, failIfAborted } from "../operation.ts";
import type { Operator } from "../operator.ts";
import { sandboxPlace } from "../task-io/task-output.ts";
import { ALL_MACHINES, type CaddySettings, isShared, machinesOf } from "./caddy.ts";
import { type Agent, machinesByRouter, runsImages, type Settings, settingsOf } from "./tunnel.ts";

const REPORT_TIMEOUT_MS = 3_000;
const POLL_MS = 1_000;
/** As long as a deployment may take. */
const WAIT_MS = 600_000;

/** A router believes what a proxy says about the visitor only if it connects over loopback. */
export function place(
  { onWarning }: Context,
  settings: Settings,
  all: readonly Agent[],
): CaddySettings {
  const chosen = settings.agent === ALL_MACHINES ? undefined : settings.agent?.split(",");
  const routersOf = (agents: readonly Agent[]) =>
    [...machinesByRouter(agents)].filter(([router]) => /^127\.[\d.]+:(?!80$|443$)/.test(router));
  const usable = all.filter(
    (it) => (chosen?.includes(it.hostname) ?? true) && routersOf([it]).length > 0,
  );
  const absent = chosen?.find((name) => !usable.some(({ hostname }) => hostname === name));
  const hasImages = usable.some(runsImages);
  const program = settings.program ?? (hasImages || settings.image ? undefined : "caddy");
  const suitable = hasImages && !program ? usable.filter(runsImages) : usable;
  const rank = ([router, { size }]: [string, Set<string>]): number =>
    !chosen && router === settings.router ? all.length + 1 : size;
  const [best] = routersOf(suitable).sort((a, b) => rank(b) - rank(a) || (a[0] < b[0] ? -1 : 1));
  if (best === undefined || absent !== undefined)
    fail(
      `no connected agent${absent ? ` on ${absent}` : ""} has a router on loopback, apart from the ports 80 and 443; ` +
        "restart it with --router 127.0.0.1:8080, which keeps its tasks",
    );
  const [router, names] = best;
  const machines = [...names].sort().join();
  const placed = { ...settings, program, router, machines };
  const unused = [...new Set(usable.map(({ hostname }) => hostname))].filter(
    (it) => !names.has(it),
  );
  const needs = `--router ${router}${program ? "" : ", and must be able to run images"}`;
  const why = `Caddy cannot run on ${unused.join(", ")}: like the other machines, each needs ${needs}`;
  if (unused.length > 0 && chosen) fail(why);
  if (unused.length > 0) onWarning?.(why);
  // Projects and shared certificates need the same release of the agent.
  const old = suitable.filter((it) => names.has(it.hostname) && it.lacks?.includes("projects"));
  if (isShared(placed) && old.length > 0)
    fail(
      `the agents of ${old.map((it) => it.hostname).join(", ")} are too old to share certificates; ` +
        'run "rimrock agent upgrade", or choose one machine with --agent',
    );
  if (program !== settings.program)
    onWarning?.(
      `${machines} cannot run images, so Caddy must be in the PATH there, and the agent must run as root`,
    );
  return placed;
}

export interface CaddyMachine {
  readonly hostname: string;
  readonly state: string;
  readonly why: string | undefined;
  /** Absent unless it runs and shares its certificates, and its agent responds. */
  readonly report: SharingReport | undefined;
}

export function readMachines(operator: Operator, service: Service): Promise<CaddyMachine[]> {
  const settings = settingsOf(service.labels);
  const read = async (hostname: string): Promise<CaddyMachine> => {
    const own = service.instances.filter((it) => it.hostname === hostname);
    const instance = own.find(({ state }) => state === "running") ?? own[0];
    const { state = "pending", why, agent_id: agent = "", tasks: [task] = [] } = instance ?? {};
    if (state !== "running" || !task || !isShared(settings))
      return { hostname, state, why, report: undefined };
    const ids = {
      id: task.id,
      agent: { id: agent },
      framework: { id: service.framework_id ?? "" },
    };
    const file = {
      path: `${sandboxPlace(ids).path}/${SHARING.reportFile}`,
      offset: 0,
      length: 1_024,
    };
    const limit = new AbortController();
    const cancel = operator.clock.after(REPORT_TIMEOUT_MS, () => limit.abort());
    const report = await operator
      .readFile(agent, file, { signal: limit.signal })
      .then(({ data }): SharingReport => JSON.parse(new TextDecoder().decode(data)))
      .catch(() => undefined)
      .finally(cancel);
    return { hostname, state, why, report };
  };
  return Promise.all(machinesOf(settings).map(read));
}

/** A deployment does not wait for a machine that it adds. False after the timeout. */
export async function untilRunningOn(
  context: Context,
  names: readonly string[],
  timeoutMs = WAIT_MS,
): Promise<boolean> {
  const { services, clock } = context.operator;
  for (const endMs = clock.now() + timeoutMs; ; await sleep(clock, POLL_MS, context.signal)) {
    failIfAborted(context.signal);
    const { instances } = await services.get(INGRESS_SERVICE);
    const running = instances.filter(({ state }) => state === "running");
    const late = names.filter((name) => !running.some(({ hostname }) => hostname === name));
    if (late.length === 0) return true;
    if (clock.now() < endMs) continue;
    context.onWarning?.(`Caddy is not ready on ${late.join(", ")}; see: rimrock ingress status`);
    return false;
  }
}

/** Fails unless a machine that stays has what the others take with them. */
export async function keepCertificates(
  operator: Operator,
  service: Service,
  next: Settings,
): Promise<void> {
  const [before, after] = [settingsOf(service.labels), machinesOf(next)];
  const leaving = machinesOf(before).filter((name) => !after.includes(name));
  if (before.email === undefined || leaving.length === 0) return;
  const machines = await readMachines(operator, service);
  const kept = machines.flatMap(({ hostname, report }) =>
    report && after.includes(hostname) ? report : [],
  );
  // What a silent machine holds is unknown, but a machine without certificates has none of it.
  const isCopied = ({ report }: CaddyMachine): boolean =>
    kept.some(({ count, digest }) => (report ? digest === report.digest : count > 0));
  if (machines.filter(({ hostname }) => leaving.includes(hostname)).every(isCopied)) return;
  const flags = [...after, ...leaving].map((name) => `--agent ${name}`).join(" ");
  fail(
    `no remaining machine is known to have the certificates of ${leaving.join(", ")}; ` +
      `first run "rimrock ingress enable ${flags} --wait" and check "rimrock ingress status", or use --anyway to order them again`,
  );
}
