/**
 * `rimrock agent retire`. It stores nothing: each step follows from what the agent still has, so
 * repeating the command continues it. The drain comes last, because after a failed move the
 * services must be able to start again where they were.
 */

import { agentLabel, shortId } from "../../../../worker/protocol/ids.ts";
import { INGRESS_SERVICE } from "../../../../worker/protocol/router.ts";
import type { DrainedService } from "../../../../worker/protocol/services/answers.ts";
import { writtenHostPathsOf } from "../../../../worker/protocol/services/run-spec.ts";
import type { Volume } from "../../../../worker/protocol/services/volumes.ts";
import {
  type HandOver,
  planHandOver,
  runCaddyOn,
  startSuccessor,
} from "../../../../worker/sdk/ingress/hand-over.ts";
import { pathOf } from "../../../../worker/sdk/paths.ts";
import { riskOfCopy } from "../../../../worker/sdk/volume-operations/archive.ts";
import { moveVolume } from "../../../../worker/sdk/volume-operations/move.ts";
import { formatSpan } from "../../../../worker/std/readable.ts";
import { ask, canAsk, confirmOrFail, printDone, yesFlag } from "../../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  fail,
  failUsage,
  oneOperand,
} from "../../toolkit/command.ts";
import { searchAll } from "../../toolkit/list/search.ts";
import {
  AGENT_HELP,
  agentAmong,
  type KnownAgent,
  knownAgents,
} from "../../toolkit/lookup/known-agents.ts";
import { printing, withPrompts } from "../../toolkit/operation-callbacks.ts";
import { untilInterrupted } from "../../toolkit/tasks/log-view.ts";
import { printable, warn } from "../../toolkit/terminal/print.ts";
import { type AgentData, dataOn, lossesOf, unlessMissing } from "./data.ts";
import { awaitDrained } from "./drain.ts";

interface Options {
  readonly to: string | undefined;
  readonly plan: boolean;
  readonly "discard-data": boolean;
  readonly yes: boolean;
}

/** What the agent still has. */
interface Remains {
  readonly movable: readonly Volume[];
  readonly unmovable: AgentData;
  readonly services: readonly DrainedService[];
}

export const agentRetire = defineCommand({
  name: "agent retire",
  summary: "Move an agent's volumes, ingress and services away, then remove it",
  description: `Shows its plan, and then moves each volume with "rimrock volume move", which stops the volume's
services while it is copied. It takes Caddy off the machine once another one has the
certificates, drains the agent, and removes it permanently. It cannot change DNS records.

The command stops before the removal if the machine still has the only copy of a volume, a
backup repository, or a host path that a service writes to, none of which it can move.
If it is interrupted or fails, repeat it: it continues with what is left.

${AGENT_HELP}`,
  flags: {
    to: {
      kind: "text",
      placeholder: "AGENT",
      help: "agent that gets the volumes and Caddy (default: one with room)",
    },
    plan: { kind: "switch", help: "only show the plan; exit with 1 if it would be rejected" },
    "discard-data": { kind: "switch", help: "give up the data that cannot be moved" },
    ...yesFlag,
  },
  operands: { kind: "words", placeholder: "AGENT" },
  examples: ["rimrock agent retire node1 --plan", "rimrock agent retire node1 --to node4"],
  run: (values, context) => retire(context, values),
});

async function retire(context: CommandContext, options: Options): Promise<number> {
  const { operator } = context;
  const word = oneOperand(context, "specify one agent, by hostname or ID; see: rimrock agent list");
  const known = await knownAgents(operator);
  const gone = await goneAgent(context, known, word);
  if (gone) return printRetired(context, gone);
  const agent = agentAmong(known, word);
  const label = `agent ${agentLabel(agent)}`;
  if (agent.state === "UNREACHABLE" || agent.state === "LEFT")
    fail(
      `${label} is not connected, so nothing can be moved from it; start it again, or see what is lost with it: rimrock agent gone ${agent.id}`,
    );
  const target = options.to === undefined ? undefined : agentAmong(known, options.to);
  if (target?.id === agent.id) failUsage("--to must name another agent");
  if (target && target.state !== "ACTIVE") fail(`agent ${agentLabel(target)} is not active`);
  const remains = await remainsOn(context, agent);
  const ingress = await planHandOver(operator, agent.hostname, target?.hostname);
  const steps = stepsOf(remains, ingress, { known, target });
  const lines = [`To retire ${label}:`, ...steps.map((it, at) => `  ${at + 1}. ${it}`)];
  if (options.plan) printDone(context, lines.join("\n"), { id: agent.id, steps });
  else context.terminal.err(`${lines.join("\n")}\n`);
  const paths = await hostPathsOf(context, remains);
  const ends = remains.movable.length > 0 ? [agent.id, target?.id ?? agent.id] : [];
  const risk = await riskOfCopy(operator, ends);
  checkData({ ...remains.unmovable, paths, risk }, options);
  if (paths.length > 0) warn(context, `this gives up the host paths ${paths.join(", ")}`);
  if (risk) warn(context, `warning: ${risk}`);
  checkCapacity(remains, agent);
  if (options.plan) return 0;
  if (!options.yes) await confirmOrFail(context, `Retire and permanently remove ${label}?`);

  if (ingress) await startSuccessor({ ...printing(context), operator }, ingress);
  await moveVolumes(context, { agent, target }, options);
  if (ingress) await stopCaddy(context, ingress, options);
  checkCapacity(await remainsOn(context, agent), agent);
  if (agent.service !== "DRAINING" && agent.service !== "DRAINED")
    await operator.drainAgent({ agent_id: agent.id });
  const code = await untilInterrupted(context, (signal) =>
    awaitDrained(context, [{ id: agent.id, label }], { signal, untilMs: Infinity }),
  );
  if (code !== 0) return code;
  // A volume may have been created here before the drain began.
  const { unmovable } = await moveVolumes(context, { agent, target }, options);
  checkData(unmovable, options);
  // The plan has named the detached copies, apart from those that the moves have left.
  for (const loss of lossesOf({ ...unmovable, detached: [] }))
    warn(context, `this gives up ${loss}`);
  const agent_id = { value: agent.id };
  await operator.change({ type: "MARK_AGENT_GONE", mark_agent_gone: { agent_id } });
  return printRetired(context, agent);
}

const NO_DATA: AgentData = { volumes: [], detached: [], foreign: [], repositories: [] };

type Named = Pick<KnownAgent, "id" | "hostname">;

/** A hostname means the current agent, if the machine has joined again. */
async function goneAgent(
  { operator }: CommandContext,
  known: readonly Named[],
  word: string,
): Promise<Named | undefined> {
  const isNamed = ({ id, hostname }: Named): boolean => [id, shortId(id), hostname].includes(word);
  if (known.some(isNamed)) return undefined;
  const fields = ["id", "hostname"] as const;
  // Not every agent that has ended: one that was only forgotten still has a valid key.
  return (await searchAll(operator, "agents", { state: ["gone"], fields })).find(isNamed);
}

async function remainsOn(context: CommandContext, { id }: Named): Promise<Remains> {
  const { services } = context.operator;
  const { volumes, ...rest } = await dataOn(context, id);
  const [movable, others]: [Volume[], Volume[]] = [[], []];
  // Caddy's certificates are copied by Caddy's own means.
  for (const volume of volumes.filter(({ service }) => service !== INGRESS_SERVICE)) {
    const { shared_by, service } = volume;
    const canMove =
      isAttached(volume) &&
      (shared_by || !(await services.get(service)).definition.rimrock.everyAgent);
    (canMove ? movable : others).push(volume);
  }
  const plan = await services.drainPlan([id]);
  return { movable, unmovable: { ...rest, volumes: others }, services: plan.services };
}

function isAttached({ state }: Volume): boolean {
  return state === "in-use" || state === "idle";
}

function stepsOf(
  { movable, unmovable, services }: Remains,
  ingress: HandOver | undefined,
  { known, target }: { known: readonly KnownAgent[]; target: Named | undefined },
): readonly string[] {
  const withAddress = (name: string): string =>
    `${name} (${known.find(({ hostname }) => hostname === name)?.ip ?? "address unknown"})`;
  const usersOf = (it: Volume): readonly string[] => it.shared_by ?? [it.service];
  const moved = new Set([INGRESS_SERVICE, ...movable.flatMap(usersOf)]);
  // The drain would stop those that volumes pin, but they have left with the volumes by then.
  const drained = services.filter(
    ({ id, action }) => action !== "stop" || !(moved.has(id) || movable.some(isBeside(id))),
  );
  return [
    ...(ingress?.isNew ? [`Start Caddy on ${ingress.to.at(-1)}, with the certificates.`] : []),
    ...movable.map(
      (it) =>
        `Move the volume ${it.name} to ${target?.hostname ?? "an agent with room"}. This pauses ${usersOf(it).join(", ")}.`,
    ),
    ...(ingress
      ? [
          `Stop Caddy. By then, DNS records must point to ${ingress.to.map(withAddress).join(", ")}, and not to ${withAddress(ingress.from)}.`,
        ]
      : []),
    ...drained.map(({ id, message }) => `Drain ${id}. ${message}`),
    "Let jobs and runs finish, and stop the other tasks.",
    ...lossesOf(unmovable).map((loss) => `Give up ${loss}`),
    "Remove the agent permanently.",
  ].map((it) => printable(it));
}

/** Matches the shared volumes of the service's project. */
function isBeside(serviceId: string): (volume: Volume) => boolean {
  return ({ shared_by, service }) => shared_by !== undefined && serviceId.startsWith(`${service}/`);
}

/** Names everything at once, because one flag waives it all. */
function checkData(
  {
    volumes,
    foreign,
    repositories,
    paths = [],
    risk,
  }: AgentData & { paths?: readonly string[]; risk?: string | undefined },
  options: Options,
): void {
  const names = [...volumes.map(({ name }) => name), ...foreign];
  const obstacles = [
    names.length > 0 &&
      `these volumes cannot be moved, and may be the only copy of their data: ${names.join(", ")}; save what you need, and then add --discard-data`,
    repositories.length > 0 &&
      `these backup repositories cannot be moved: ${repositories.join(", ")}; ` +
        "copy them to the other machines, unless those mount the same storage, and then add --discard-data",
    paths.length > 0 &&
      `services write to these host paths, which cannot be moved: ${paths.join(", ")}; copy what you need to the other machines, and then add --discard-data`,
    risk && `${risk}, or add --discard-data`,
  ].filter(Boolean);
  if (obstacles.length > 0 && !options["discard-data"]) fail(obstacles.join(". Also, "));
}

/** A service that moves would find its folder empty on the next machine. */
async function hostPathsOf(context: CommandContext, { services }: Remains): Promise<string[]> {
  const paths: string[] = [];
  for (const { id } of services) {
    const { definition } = await context.operator.services.get(id);
    paths.push(...writtenHostPathsOf(definition).map((path) => printable(`${path} (${id})`)));
  }
  return paths;
}

/** The drain would wait until its deadline, and then stop such a service. */
function checkCapacity({ services }: Remains, agent: Named): void {
  const stuck = services.find((it) => it.is_stranded || (it.action === "move" && it.disrupted));
  if (stuck)
    fail(
      `${stuck.id} cannot move. ${stuck.message} Add capacity, or to accept that, first run: rimrock agent drain ${agent.id} --wait`,
    );
}

/** Returns once a new list has no volume to move. */
async function moveVolumes(
  context: CommandContext,
  { agent, target }: { agent: Named; target: Named | undefined },
  options: Options,
): Promise<Remains> {
  const { operator, terminal } = context;
  for (;;) {
    const remains = await remainsOn(context, agent);
    if (remains.movable.length === 0) return remains;
    for (const { id } of remains.movable) {
      // The volumes of a project move together, so this one may have left already.
      const volume = await operator.volumes.get(id).catch(unlessMissing);
      if (!volume || !isAttached(volume)) continue;
      const startMs = operator.clock.now();
      const { volumes } = await withPrompts(context, { yes: true }, (callbacks) =>
        moveVolume(operator, volume.id, {
          ...callbacks,
          agent: target?.id ?? "auto",
          confirm(question) {
            // Only now is it known which agent "auto" has chosen.
            checkData({ ...NO_DATA, risk: question.risk }, options);
            return callbacks.confirm?.(question) ?? true;
          },
        }),
      );
      const span = formatSpan(operator.clock.now() - startMs);
      terminal.err(
        `Moved ${volume.name} to ${volumes[0]?.hostname}, with a pause of at most ${span}\n`,
      );
    }
  }
}

async function stopCaddy(
  context: CommandContext,
  { from, to }: HandOver,
  { yes }: Options,
): Promise<void> {
  if (!yes && canAsk(context)) {
    const question = `Stop Caddy on ${from}? No DNS record may point there any more. [y/N] `;
    if (!/^\s*y(es)?\s*$/i.test((await ask(context, question)) ?? ""))
      fail(`Caddy still runs on ${from}; repeat this command when the DNS records have changed`);
  }
  await runCaddyOn({ ...printing(context), operator: context.operator }, to);
  context.terminal.err(`Caddy now runs on ${to.join(", ")}\n`);
}

function printRetired(context: CommandContext, { id, hostname }: Named): number {
  const lines = [
    `agent ${agentLabel({ id, hostname })} is retired. To uninstall it, run this on the machine:`,
    `  curl -fsSL ${context.master.url}${pathOf("GET /agent/install", {})} | sudo sh -s -- --uninstall`,
  ];
  return printDone(context, lines.join("\n"), { id, hostname });
}
