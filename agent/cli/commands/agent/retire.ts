/** `rimrock agent retire`. */

import { agentLabel, shortId } from "../../../../worker/protocol/ids.ts";
import { DataLossError } from "../../../../worker/sdk/agent-operations/remains.ts";
import {
  planRetirement,
  type RetirementCallbacks,
} from "../../../../worker/sdk/agent-operations/retire.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { pathOf } from "../../../../worker/sdk/paths.ts";
import { ask, canAsk, confirmOrFail, printDone, yesFlag } from "../../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  fail,
  failUsage,
  oneOperand,
} from "../../toolkit/command.ts";
import { EXIT_INTERRUPTED } from "../../toolkit/exit-code.ts";
import { searchAll } from "../../toolkit/list/search.ts";
import {
  AGENT_HELP,
  agentAmong,
  type KnownAgent,
  knownAgents,
} from "../../toolkit/lookup/known-agents.ts";
import { printing } from "../../toolkit/operation-callbacks.ts";
import { printable, warn } from "../../toolkit/terminal/print.ts";
import { deadlineFlag } from "./drain.ts";

interface Options {
  readonly to: string | undefined;
  readonly deadline: number | undefined;
  readonly plan: boolean;
  readonly "discard-data": boolean;
  readonly yes: boolean;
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
    ...deadlineFlag,
    plan: { kind: "switch", help: "only show the plan; exit with 1 if it would be rejected" },
    "discard-data": { kind: "switch", help: "give up the data that cannot be moved" },
    ...yesFlag,
  },
  operands: { kind: "words", placeholder: "AGENT" },
  examples: [
    "rimrock agent retire node1 --plan",
    "rimrock agent retire node1 --to node4 --deadline 3h",
  ],
  run: (values, context) =>
    retire(context, values).catch((error: unknown) => {
      if (error instanceof DataLossError) fail(error.explain("add --discard-data"));
      throw error;
    }),
});

async function retire(context: CommandContext, options: Options): Promise<number> {
  const { operator } = context;
  const word = oneOperand(context, "specify one agent, by hostname or ID; see: rimrock agent list");
  const known = await knownAgents(operator);
  const gone = await goneAgent(context, known, word);
  if (gone) return printRetired(context, gone);
  const agent = agentAmong(known, word);
  const target = options.to === undefined ? undefined : agentAmong(known, options.to);
  if (target?.id === agent.id) failUsage("--to must name another agent");
  const { callbacks, untilInterrupted } = connect(context, options);
  const plan = await planRetirement(
    operator,
    {
      agent: agent.id,
      to: target?.id,
      discardData: options["discard-data"],
      deadlineMs: options.deadline,
    },
    callbacks,
  );
  const { steps } = plan;
  const label = `agent ${agentLabel(agent)}`;
  const lines = [`To retire ${label}:`, ...steps.map((it, at) => `  ${at + 1}. ${it}`)];
  if (options.plan) printDone(context, lines.join("\n"), { id: agent.id, steps });
  else context.terminal.err(`${lines.join("\n")}\n`);
  plan.check();
  for (const warning of plan.warnings) warn(context, warning);
  if (options.plan) return 0;
  if (!options.yes) await confirmOrFail(context, `Retire and permanently remove ${label}?`);
  return (await untilInterrupted(plan.run)) ? printRetired(context, agent) : EXIT_INTERRUPTED;
}

interface Connection {
  readonly callbacks: RetirementCallbacks;
  /** False after Ctrl-C, which lets a move delete its new volumes first. */
  untilInterrupted(run: () => Promise<void>): Promise<boolean>;
}

function connect(context: CommandContext, { yes }: Options): Connection {
  const abort = new AbortController();
  const listen = () => context.onInterrupt(() => abort.abort());
  let stopListening = (): void => {};
  const callbacks: RetirementCallbacks = {
    ...printing(context),
    signal: abort.signal,
    onStepDone(line, step) {
      if (step !== "DRAIN") context.terminal.err(`${printable(line)}\n`);
      else if (!context.json) context.terminal.out(`${printable(line)}\n`);
    },
    async confirm({ text }) {
      if (yes || !canAsk(context)) return true;
      // At a prompt, Ctrl-C must end the process, because nothing watches the signal.
      stopListening();
      const answer = await ask(context, `${printable(text)} [y/N] `);
      stopListening = listen();
      return /^\s*y(es)?\s*$/i.test(answer ?? "");
    },
  };
  const untilInterrupted = async (run: () => Promise<void>): Promise<boolean> => {
    stopListening = listen();
    try {
      await run();
      return true;
    } catch (error) {
      if (!SchedulerError.is(error, "ABORTED")) throw error;
      warn(context, "interrupted; to continue, run the command again");
      return false;
    } finally {
      stopListening();
    }
  };
  return { callbacks, untilInterrupted };
}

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

function printRetired(context: CommandContext, { id, hostname }: Named): number {
  const lines = [
    `agent ${agentLabel({ id, hostname })} is retired. To uninstall it, run this on the machine:`,
    `  curl -fsSL ${context.master.url}${pathOf("GET /agent/install", {})} | sudo sh -s -- --uninstall`,
  ];
  return printDone(context, lines.join("\n"), { id, hostname });
}
