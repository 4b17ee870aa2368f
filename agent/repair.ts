/**
 * Regularly repairs what the agent has set up on the machine, and reports the instances of services
 * that clients still cannot reach (reference/networking.md#repairs). It needs no control plane.
 */

import { isIPv4 } from "node:net";
import { builtInOfPrincipal } from "../worker/api/built-ins.ts";
import type { ComposingContainerizer } from "./containerizer/composing.ts";
import type { ContainerId } from "./containerizer/containerizer.ts";
import { MachineView, type Rule } from "./containerizer/network/machine-view.ts";
import { liveRunsOf, networksOf, taskInfo } from "./core/facts.ts";
import type { Input } from "./core/input.ts";
import type { RunRow } from "./core/rows.ts";
import type { AgentState } from "./core/state.ts";
import { decodeStored } from "./core/stored.ts";
import type { Publisher } from "./gateway/publisher.ts";
import { TrafficReports } from "./gateway/traffic-reports.ts";
import type { Poster } from "./host/link/poster.ts";
import { isOnTrial } from "./host/on-trial.ts";
import { successorQuestions } from "./host/successors.ts";
import { watchExpiry } from "./ingress/expiry.ts";
import { TASK_PREFIX } from "./ingress/sharing.ts";
import type { Setup } from "./setup.ts";
import { REPAIR_EVERY_MS } from "./system/waiting.ts";
import { isPaused } from "./task-checks/paused.ts";
import { type PublishedPort, probePort } from "./task-checks/published-ports.ts";
import { digestOf } from "./upgrade/installation.ts";

interface Parts extends Omit<Setup, "outward" | "counters"> {
  readonly publisher: Publisher;
  readonly poster: Poster;
  readonly state: AgentState;
  readonly containerizer: ComposingContainerizer;
  submit(input: Input): void;
}

/** After a restart, the checks of ports and clock get so many rounds to find a fault again. */
const RECHECK_ROUNDS = 6;
const PORTS_NAMED = 3;
const PORT_ADVICE = "The agent keeps trying. To see what has the port, run there: ss -lntup";

type Obstruct = (source: "machine" | "docker", obstacle: string | undefined) => void;

/** The agent reports one reason why it cannot launch tasks. A full disk may have stopped Docker. */
function obstacleReporter(submit: Parts["submit"]): Obstruct {
  const found: Partial<Record<Parameters<Obstruct>[0], string | undefined>> = {};
  return (source, obstacle) => {
    if (found[source] === obstacle) return;
    found[source] = obstacle;
    submit({ type: "LAUNCH_OBSTACLE", obstacle: found.machine ?? found.docker });
  };
}

interface Finding {
  readonly why: string | undefined;
  /** For each port, the `fingerprint` under which it was reached. Empty: it has failed since. */
  readonly reached: readonly (string | undefined)[];
}

/** `reportObstacle` is for the machine's other reasons not to launch tasks. */
export function startRepairs(given: Omit<Parts, "publisher">, publisher: Publisher) {
  const parts = { ...given, publisher };
  const { state, containerizer, gateway, dns, log } = parts;
  const obstruct = obstacleReporter(parts.submit);
  const repeat = (act: () => Promise<void>): void => {
    const timer = setTimeout(async () => {
      await act().catch((cause) => log(`cannot check the machine's network setup: ${cause}`));
      timer.refresh();
    }, REPAIR_EVERY_MS).unref();
  };
  let findings = new Map<ContainerId, Finding>();
  repeat(() => gateway.repair());
  repeat(() => repairProjects(parts));
  repeat(() => checkDocker(parts, obstruct));
  const agentId = () => state.agent.get("agent")?.id;
  const traffic = new TrafficReports({ ...parts, hostname: parts.config.hostname, agentId });
  if (parts.router) repeat(() => traffic.round(Date.now()));
  repeat(faultReports(parts));
  repeat(successorQuestions(parts));
  repeat(async () => {
    const machine = new MachineView();
    // First, or the containers' restored rules would masquerade traffic between machines.
    await parts.peer.repair(machine);
    const unrepaired = await containerizer.repairNetworks(machine);
    await parts.publisher.update(machine);
    const runs = [...state.run.values()].filter((it) => it.stage.state === "RUNNING");
    const hasNetworks = runs.some((it) => it.ipAddresses?.length);
    // An agent that is not root cannot read the rules, and relies on connecting.
    const read =
      hasNetworks && process.geteuid?.() === 0 ? await machine.rules("iptables") : undefined;
    const rules = read?.ok ? [...read.value] : [];
    const general = rules.filter(
      (it) => !/^\w+ (?:-A |:)(?:CNI-(?!ADMIN)|DOCKER )| id: |MASQUERADE/.test(it),
    );
    const firewall = digestOf(general.join());
    await dns.repair(firewall);
    // After a rollback, an earlier release would never withdraw a report.
    if (isOnTrial()) return;
    const frameworkIds = [...new Set(runs.map(({ frameworkId }) => frameworkId))];
    const ofServices = frameworkIds.filter((id) => isServices(state, id));
    const checks = runs
      .filter(({ frameworkId }) => ofServices.includes(frameworkId))
      .map(async (run) => {
        const { containerId } = run;
        const last = findings.get(containerId);
        const why =
          whyNoProcess(parts, run) ??
          unrepaired.get(containerId) ??
          parts.projects.problemOf(containerId);
        const found = why
          ? { why, reached: last?.reached.map((it) => it && "") ?? [] }
          : await probeRun(state, run, { rules, firewall, last });
        // A single failure may come from damage that the next round repairs.
        const isNews = found.why ? last?.why && found.why !== run.unreachable : run.unreachable;
        if (isNews) parts.submit({ type: "REACHABILITY", containerId, why: found.why });
        return [containerId, found] as const;
      });
    findings = new Map(await Promise.all(checks));
  });
  return { reportObstacle: (obstacle: string | undefined) => obstruct("machine", obstacle) };
}

/** Returns one round of reporting the faults with which the machine still runs tasks. */
export function faultReports(parts: Parts): () => Promise<void> {
  const { state, devices, gateway, publisher, clockWatch } = parts;
  const expiry = watchExpiry(parts, parts.router && devices.inheritedFaults.certificate);
  let hadLostPorts = false;
  let registeredRounds = 0;
  return async () => {
    // The clock's check needs a response from the control plane.
    if (state.link.state !== "UNREGISTERED") registeredRounds++;
    const inherited = registeredRounds < RECHECK_ROUNDS ? devices.inheritedFaults : {};
    const lost = [...gateway.lostPorts, ...publisher.lostPorts];
    // The next round of repairs may still open them.
    const isLasting = hadLostPorts && lost.length > 0;
    hadLostPorts = lost.length > 0;
    const ports = `${lost.slice(0, PORTS_NAMED).join(" ")} ${PORT_ADVICE}`;
    devices.setFault("port", isLasting ? ports : inherited.port);
    devices.setFault("clock", clockWatch.fault(Date.now()) ?? inherited.clock);
    const caddy = [...(parts.router ? state.run.values() : [])].find(
      ({ taskId, frameworkId }) => taskId.startsWith(TASK_PREFIX) && isServices(state, frameworkId),
    );
    devices.setFault("certificate", expiry(caddy, Date.now()));
  };
}

/** A task that must not be repeated after a success waits for Docker, which has its exit code. */
export async function checkDocker(
  { state, containerizer: { docker } }: Parts,
  obstruct: Obstruct,
): Promise<void> {
  const outage = await docker?.checkDaemon();
  // First, so that the replacements go to other agents.
  obstruct("docker", outage);
  for (const { containerId, restart } of outage ? state.run.values() : [])
    if ((restart?.policy.mode ?? "never") !== "never") docker?.abandon(containerId);
}

function whyNoProcess({ containerizer }: Parts, { containerId, pid }: RunRow): string | undefined {
  if (containerizer.docker?.hasLostProcess(containerId))
    return "its process has exited, and the Docker daemon is not responding";
  return pid !== undefined && isPaused(pid) ? "its process is paused" : undefined;
}

/** Also reports the published ports that are not open, with the tasks of their services. */
async function repairProjects({ state, projects, publisher, submit }: Parts): Promise<void> {
  await projects.repair();
  await publisher.update();
  for (const { id, service } of projects.members) {
    const run = state.run.get(id) ?? liveRunsOf(state, id)[0];
    const warning = publisher.warningOf(service ?? "") ?? "";
    if (run !== undefined && warning !== (run.warning ?? ""))
      submit({ type: "REACHABILITY", containerId: run.containerId, why: run.unreachable, warning });
  }
}

function isServices(state: AgentState, frameworkId: RunRow["frameworkId"]): boolean {
  const info = state.framework.get(frameworkId)?.info;
  return (
    builtInOfPrincipal(info && decodeStored("mesos.v1.FrameworkInfo", info).principal) ===
    "services"
  );
}

/**
 * Some servers, such as MySQL, block a host that keeps connecting without a request. So only the
 * port of an HTTP check is probed in each round, and the others when the firewall has changed.
 */
export async function probeRun(
  state: AgentState,
  run: RunRow,
  {
    rules,
    firewall,
    last,
  }: { rules: readonly Rule[]; firewall: string; last: Finding | undefined },
): Promise<Finding> {
  if (!run.ipAddresses?.length) return { why: undefined, reached: [] };
  const { http } = taskInfo(state, run).health_check ?? {};
  const probes = publishedPorts(state, run).map(async (port, index) => {
    const fingerprint = `${firewall} ${run.pid} ${rules.filter((it) => it.includes(port.containerIp)).length}`;
    const isKnown = last?.reached[index] === fingerprint && port.containerPort !== http?.port;
    const wasReached =
      last?.reached[index] !== undefined || Boolean(run.unreachable?.includes(`:${port.hostPort}`));
    const reach = isKnown ? "REACHED" : await probePort(port, { rules, wasReached });
    return {
      reach,
      reached: reach === "REACHED" ? fingerprint : wasReached ? "" : undefined,
    } as const;
  });
  const results = await Promise.all(probes);
  return {
    why: results.flatMap(({ reach }) => (typeof reach === "string" ? [] : reach.why))[0],
    reached: results.map(({ reached }) => reached),
  };
}

function publishedPorts(state: AgentState, run: RunRow): readonly PublishedPort[] {
  const containerIp = run.ipAddresses?.find(isIPv4);
  if (containerIp === undefined) return [];
  const { docker, type } = taskInfo(state, run).container ?? {};
  const common = {
    agentIp: state.facts.ip,
    containerIp,
    pid: run.pid,
    isDocker: type === "DOCKER",
  };
  return [docker, ...networksOf(state, run)]
    .flatMap((it) => it?.port_mappings ?? [])
    .filter(({ protocol = "tcp" }) => protocol.toLowerCase() === "tcp")
    .map((it) => ({ ...common, hostPort: it.host_port, containerPort: it.container_port }));
}
