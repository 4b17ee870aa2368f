/** Takes Caddy off a machine that is being retired, without losing its certificates. */

import { INGRESS_SERVICE } from "../../protocol/agents/router.ts";
import { sleep } from "../clock.ts";
import { SchedulerError } from "../error.ts";
import { type Context, fail, failIfAborted } from "../operation.ts";
import type { Operator } from "../operator.ts";
import { ALL_MACHINES, machinesOf } from "./caddy.ts";
import { keepCertificates, untilRunningOn } from "./machines.ts";
import { planCaddy } from "./plan-caddy.ts";
import { readTrustedIngress, routerAgents } from "./state.ts";
import { machinesByRouter, settingsOf } from "./tunnel.ts";

const COPY_WAIT_MS = 180_000;
const POLL_MS = 1_000;

export interface HandOver {
  readonly from: string;
  /** The machines that serve the sites afterward. */
  readonly to: readonly string[];
  /** Whether Caddy must first be started there. */
  readonly isNew: boolean;
}

/** Undefined unless the machine runs Caddy. A tunnel has no data, and moves like any service. */
export async function planHandOver(
  operator: Operator,
  from: string,
  preferred: string | undefined,
): Promise<HandOver | undefined> {
  const settings = settingsOf((await readTrustedIngress(operator))?.labels);
  const current = machinesOf(settings);
  if (!current.includes(from)) return undefined;
  const active = (await routerAgents(operator, "live")).filter(
    ({ hostname, service }) => hostname !== from && service === "ACTIVE",
  );
  const able = [...(machinesByRouter(active).get(settings.router ?? "") ?? [])].sort();
  const staying = current.filter((name) => name !== from);
  if (staying.some((name) => able.includes(name))) return { from, to: staying, isNew: false };
  const successor =
    (preferred === undefined ? able[0] : able.find((name) => name === preferred)) ??
    fail(
      `${from} runs the only working Caddy, and ${preferred ? `${preferred} has no` : "no other active agent has a"} router for it; ` +
        `restart ${preferred ? "its agent" : "one"} with --router ${settings.router}, which keeps its tasks`,
    );
  return { from, to: [...staying, successor], isNew: true };
}

/** Returns once another machine runs Caddy, and has the certificates. */
export async function startSuccessor(context: Context, plan: HandOver): Promise<void> {
  const { operator, signal } = context;
  const { services, clock } = operator;
  if (plan.isNew) await runCaddyOn(context, [plan.from, ...plan.to]);
  // An earlier attempt may have added the machine without waiting for it.
  if (plan.to.length === 1 && !(await untilRunningOn(context, plan.to)))
    fail(`Caddy stays on ${plan.from} until it runs on another machine`);
  for (const endMs = clock.now() + COPY_WAIT_MS; ; await sleep(clock, POLL_MS, signal)) {
    failIfAborted(signal);
    try {
      const service = await services.get(INGRESS_SERVICE);
      return await keepCertificates(operator, service, { agent: plan.to.join() });
    } catch (error) {
      if (!SchedulerError.is(error, "REFUSED") || clock.now() >= endMs) throw error;
    }
  }
}

export async function runCaddyOn(context: Context, names: readonly string[]): Promise<void> {
  const { operator, signal } = context;
  const service = await readTrustedIngress(operator);
  if (service === undefined) fail("ingress has been disabled; see: rimrock ingress status");
  const known = settingsOf(service.labels);
  const agents = (await routerAgents(operator, "live")).filter((it) => names.includes(it.hostname));
  // Ingress that uses every router must go on doing so, for the machines that are added later.
  const agent = known.agent === ALL_MACHINES ? ALL_MACHINES : names.toSorted().join();
  const settings = { ...known, agent };
  const caddy = await planCaddy(context, { settings, agents, service, mayLoseCertificates: false });
  let { deployment } = await caddy.deploy({});
  if (deployment) {
    context.onProgress?.(`Deploying Caddy on ${names.join(", ")}`);
    for await (const now of operator.services.follow(deployment.id, { signal })) deployment = now;
  }
  failIfAborted(signal);
  if (deployment?.why && deployment.state !== "succeeded") context.onWarning?.(deployment.why);
  const isDeployed = deployment === undefined || deployment.state === "succeeded";
  if (!isDeployed || !(await untilRunningOn(context, caddy.active)))
    fail("the update of Caddy has not succeeded; see: rimrock ingress status");
}
