/** Takes Caddy off a machine that is being retired, without losing its certificates. */

import { INGRESS_SERVICE } from "../../../../worker/protocol/router.ts";
import { sleep } from "../../../../worker/sdk/clock.ts";
import { type CommandContext, CommandExit, fail } from "../../toolkit/command.ts";
import { ALL_MACHINES, machinesOf } from "./caddy.ts";
import { readTrustedIngress } from "./enable.ts";
import { enableHttps } from "./enable-https.ts";
import { keepCertificates, untilRunningOn } from "./machines.ts";
import { routerAgents } from "./state.ts";
import { machinesByRouter, settingsOf } from "./tunnel.ts";

const COPY_WAIT_MS = 180_000;
const POLL_MS = 1_000;
const NO_FLAGS = {
  ...{ acme: false, email: undefined, "acme-directory": undefined, certificate: [] },
  ...{ plan: false, force: false, wait: true, timeout: undefined },
};

export interface HandOver {
  readonly from: string;
  /** The machines that serve the sites afterward. */
  readonly to: readonly string[];
  /** Whether Caddy must first be started there. */
  readonly isNew: boolean;
}

/** Undefined unless the machine runs Caddy. A tunnel has no data, and moves like any service. */
export async function planHandOver(
  context: CommandContext,
  from: string,
  preferred: string | undefined,
): Promise<HandOver | undefined> {
  const settings = settingsOf((await readTrustedIngress(context))?.labels);
  const current = machinesOf(settings);
  if (!current.includes(from)) return undefined;
  const active = (await routerAgents(context, "live")).filter(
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
export async function startSuccessor(context: CommandContext, plan: HandOver): Promise<void> {
  const { services, clock } = context.operator;
  if (plan.isNew) await runCaddyOn(context, [plan.from, ...plan.to]);
  // An earlier attempt may have added the machine without waiting for it.
  if (plan.to.length === 1 && (await untilRunningOn(context, plan.to)) !== 0)
    fail(`Caddy stays on ${plan.from} until it runs on another machine`);
  for (const endMs = clock.now() + COPY_WAIT_MS; ; await sleep(clock, POLL_MS)) {
    try {
      const service = await services.get(INGRESS_SERVICE);
      return await keepCertificates(context, service, { agent: plan.to.join() });
    } catch (error) {
      if (!(error instanceof CommandExit) || clock.now() >= endMs) throw error;
    }
  }
}

export async function runCaddyOn(context: CommandContext, names: readonly string[]): Promise<void> {
  const service = await readTrustedIngress(context);
  const known = settingsOf(service?.labels);
  const agents = (await routerAgents(context, "live")).filter((it) => names.includes(it.hostname));
  // Ingress that uses every router must go on doing so, for the machines that are added later.
  const agent = known.agent === ALL_MACHINES ? [] : names;
  // Its report describes the whole ingress, and would bury the steps of the retirement.
  const quiet = { ...context, json: true, terminal: { ...context.terminal, out: () => {} } };
  const code = await enableHttps(quiet, { ...NO_FLAGS, agent }, { known, agents, service });
  if (code !== 0) fail("the update of Caddy has not succeeded; see: rimrock ingress status");
}
