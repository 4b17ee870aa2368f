/** `rimrock claim`: the queue of work that waits for resources. */

import { builtInNamed } from "../../../worker/api/built-ins.ts";
import { shortId } from "../../../worker/protocol/ids.ts";
import type { ClaimTask, ListedClaim } from "../../../worker/protocol/records/claims.ts";
import { claimRef, claimSize } from "../../../worker/protocol/records/claims.ts";
import { applicable } from "../../../worker/sdk/views/view.ts";
import { firstLine } from "../../../worker/std/first-line.ts";
import { formatAmounts } from "../../../worker/std/readable.ts";
import { shellLine } from "../../../worker/std/shell-words.ts";
import { type CommandContext, defineCommand, fail, oneOperand } from "../toolkit/command.ts";
import { concernFlags } from "../toolkit/command-line/concern-flags.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";
import { counted, type Page, printPage, warn } from "../toolkit/terminal/print.ts";
import { percent } from "../toolkit/terminal/reasons.ts";
import { findAmong } from "./describe/find.ts";

const list = defineList({
  name: "claim list",
  summary: "List the work that is waiting for resources, in the order of the queue",
  description: `A claim is a framework's request for resources that are not free yet. Services, jobs and runs
make claims by themselves when they have to wait. The queue has one claim for each framework
and role, so "rimrock runs queue" may list more runs than this command.

STATE is one of:
  holding     agents are chosen, and the resources that become free there are kept for it (HELD)
  offered     the resources are free, and the framework is about to launch its tasks
  pending     nothing is held for it yet
  impossible  it does not fit on the current agents or within its quota, and blocks nobody

START is the latest expected start. It is known only if all the tasks that the claim waits for
have time limits, and no other work can go first. "rimrock claim show" has the whole REASON.
-o wide counts those tasks (BLOCKERS) and the ones being preempted for it (VICTIMS), and names who
gets freed resources first (BEHIND), with that share and the claim's own.`,
  flags: { role: concernFlags.role, framework: concernFlags.framework },
  examples: ["rimrock claim list", "rimrock claim list --role lab -o wide"],
  changedBy: [],
  run: async ({ role, framework }, context) => {
    const { claims, count } = await context.operator.allocation.claims({ role, framework });
    printListing(context, {
      items: claims,
      columns: {
        PLACE: ({ place }) => String(place ?? "-"),
        NAME: ({ name }) => name,
        ROLE: (claim) => claim.role,
        STATE: ({ status }) => status.toLowerCase(),
        SIZE: claimSize,
        HELD: (claim) => heldText(claim) ?? "-",
        SINCE: ({ since }) => since,
        START: ({ expected_start }) => expected_start ?? "-",
        REASON: ({ reason }) => firstLine(reason),
      },
      wide: {
        CLAIM: claimRef,
        BLOCKERS: ({ blocker_count }) => String(blocker_count),
        VICTIMS: ({ victim_count }) => String(victim_count),
        BEHIND: (claim) => behindText(claim) ?? "-",
      },
      empty:
        (role ?? framework) === undefined
          ? "No work is waiting in the queue."
          : 'No claim matches. To list all, run "rimrock claim list".',
    });
    if (count > claims.length)
      warn(context, `showing ${claims.length} of ${count} claims; use --role or --framework`);
    return 0;
  },
});

const show = defineCommand({
  name: "claim show",
  summary: "Show why a claim is waiting, and the tasks that it waits for or preempts",
  description: `CLAIM is the claim's ID, the name of the service, job or run that is waiting, or FRAMEWORK/ID as
in "rimrock claim list -o wide".`,
  operands: { kind: "words", placeholder: "CLAIM" },
  examples: ["rimrock claim show solver", "rimrock claim show 0003/job-7 --json"],
  run: async (_values, context) => {
    const word = oneOperand(context, 'specify one claim; "rimrock claim list" lists them');
    const { id } = await findAmong(context, { verb: "describe", kinds: ["claim"], word });
    return printPage(claimPage(await claimByRef(context, id)), context);
  },
});

async function claimByRef({ operator }: CommandContext, ref: string): Promise<ListedClaim> {
  const { claims } = await operator.allocation.claims({ id: ref.slice(ref.indexOf("/") + 1) });
  const claim = claims.find((it) => claimRef(it) === ref);
  return claim ?? fail(`claim ${ref} has just left the queue`);
}

function claimPage(claim: ListedClaim): Page {
  const { name, status, framework, role, agents, agent_count, expected_start } = claim;
  const { count, per_agent = count } = claim;
  const hostnames = agents.map(({ hostname }) => hostname).join(", ");
  const more = agent_count - agents.length;
  const isImpossible = status === "IMPOSSIBLE";
  return {
    title: `${name} in the queue: ${status.toLowerCase()}`,
    facts: {
      reason: claim.reason,
      id: claim.id,
      framework: `${framework.name} (${shortId(framework.id)})`,
      role,
      place: claim.place?.toString(),
      size: claimSize(claim),
      "per agent": per_agent < count ? `at most ${counted(per_agent, "instance")}` : undefined,
      "waiting since": claim.since,
      held: heldText(claim),
      agents: more > 0 ? `${hostnames} and ${more} more` : hostnames,
      "expected start": expected_start && `by ${expected_start}`,
    },
    tables: [
      { title: "waits for", rows: taskRows(claim.blockers, claim.blocker_count) },
      { title: "preempts", rows: taskRows(claim.victims, claim.victim_count) },
    ],
    next: applicable([
      [isImpossible, "agent list", "show each agent's total resources"],
      [isImpossible, "quota list", "show the limits of roles"],
      [!isImpossible, "claim list", "show the whole queue"],
      [!isImpossible, shellLine(["why", "role", role]), "explain the role's resource offers"],
    ]),
    json: claim,
  };
}

/** One row for each task, and one for those of `count` that are not listed. */
export function taskRows(tasks: readonly ClaimTask[], count: number): string[][] {
  const rows = tasks.map(({ id, role, hostname, ends }) => [
    id,
    `role ${role}`,
    `on ${hostname}`,
    ends === undefined ? "no time limit" : `ends by ${ends}`,
  ]);
  const more = count - tasks.length;
  return more > 0 ? [...rows, [counted(more, "other task")]] : rows;
}

function behindText({ waits_for: rival }: ListedClaim): string | undefined {
  if (rival === undefined || rival.cause === "HIDDEN") return rival && "other work";
  const name = rival.framework ? (builtInNamed(rival.framework) ?? rival.framework) : rival.role;
  if (!("share" in rival)) return `${name} (${rival.cause.toLowerCase()})`;
  return `${name} (${percent(rival.share)} vs. ${percent(rival.own_share)})`;
}

function heldText({ held }: ListedClaim): string | undefined {
  return Object.keys(held).length === 0 ? undefined : formatAmounts(held);
}

export const claimCommands = [list, show];
