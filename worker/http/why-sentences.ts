/** The sentences of WHY: each reason, and the call or command that would remove it. */

import type { RefusingCall } from "../core/allocator/rules.ts";
import type { WhatIfFacts } from "../core/operator/rimrock/what-if/what-if.ts";
import type {
  Explained,
  Finding,
  NamedClient,
  SpareStanding,
} from "../core/operator/rimrock/why/finding.ts";
import { HIDDEN_NAME } from "../core/operator/rimrock/why/hidden.ts";
import type { WhyFacts } from "../core/operator/rimrock/why/why.ts";
import { waitsForText } from "../core/records/waits-for.ts";
import { shortId } from "../protocol/ids.ts";
import type * as rimrock from "../protocol/rimrock/operator.ts";
import { unreachable } from "../std/assert.ts";
import { formatAmount, formatResource } from "../std/readable.ts";
import { shellLine } from "../std/shell-words.ts";
import { ago, between, number, span } from "./why-numbers.ts";

export function whyInWords(facts: WhyFacts): rimrock.WhyAnswer {
  return {
    ...facts,
    groups: facts.groups.map(inWords),
    standings: facts.standings.map((standing) => ({
      ...standing,
      problem: standing.problem && inWords(standing.problem),
    })),
  };
}

/** Explains why a trial's tasks do not fit. */
export function whatIfInWords(facts: WhatIfFacts): rimrock.WhatIfAnswer {
  return {
    ...facts,
    tasks: facts.tasks.map((tasks) => ({ ...tasks, groups: tasks.groups.map(inWords) })),
  };
}

function inWords(group: Explained): rimrock.WhyGroup {
  const { waitsFor, spare, ...facts } = group;
  const { text, help } = wordsOf(group, agentName(group), group);
  const sentences = [text, spare && SPARE_TEXTS[spare], waitsFor && waitsForText(waitsFor)];
  return { ...facts, text: sentences.filter(Boolean).join(" "), help };
}

const SPARE_TEXTS: Readonly<Record<SpareStanding, string>> = {
  ENOUGH: "The agent has enough spare CPUs for work that accepts them.",
  TOO_FEW: "The agent has too few spare CPUs now.",
  UNSUPPORTED: "The agent cannot offer spare CPUs. To see why, run there: rimrock-agent check",
};

interface Words {
  readonly text: string;
  readonly help: string;
}

/** The agent's short ID for a suggested command, or a placeholder if there are several. */
function agentName({ agents = [], agent_count }: Explained): string {
  const [agent] = agents;
  return agent !== undefined && agent_count === 1 ? shellLine([shortId(agent.id)]) : "AGENT";
}

function wordsOf(finding: Finding, agent: string, latest: rimrock.WhyGroup): Words {
  switch (finding.reason) {
    case "OFFERED":
      return {
        text: `Already offered to the framework ${ago(finding.since_seconds)}.`,
        help: "The framework can now accept or decline the offer.",
      };
    case "AVAILABLE":
      return {
        text: "Available.",
        help: "The free resources are offered as soon as a framework asks for offers.",
      };
    case "FRAMEWORK_AWAY":
    case "NOT_SUBSCRIBED_TO_ROLE":
    case "SUPPRESSED":
    case "AT_OFFER_CAP":
      return clientWords(finding);
    case "AGENT_UNREACHABLE":
    case "AGENT_DEACTIVATED":
    case "AGENT_DRAINING":
    case "AGENT_DRAINED":
    case "AGENT_OVERCOMMITTED":
    case "AGENT_OBSTRUCTED":
    case "AGENT_LEFT":
      return agentWords(finding, agent);
    case "AGENT_NOT_MULTI_ROLE":
    case "AGENT_NOT_HIERARCHICAL":
    case "AGENT_NOT_STRICT":
    case "AGENT_NOT_FOR_ROLE":
    case "FRAMEWORK_NOT_GPU_AWARE":
    case "FRAMEWORK_NOT_REGION_AWARE":
    case "CONSTRAINED":
      return barrierWords(finding);
    case "TOO_SMALL":
    case "RESERVED":
    case "NOT_UNDERSTOOD":
    case "IN_USE":
      return lackWords(finding);
    case "HELD_FOR_CLAIM":
      return heldWords(finding);
    case "LOWER_SHARE":
    case "EQUAL_SHARE":
    case "HIGHER_PRIORITY":
    case "CAME_LATER":
    case "DRAWN":
    case "OFFERED_TO_OTHER":
      return lostWords(finding, latest);
    case "QUOTA_LIMIT":
    case "QUOTA_HEADROOM":
      return quotaWords(finding);
    case "REFUSED":
    case "BRAKED":
      return refusalWords(finding, latest.until_last_seconds ?? finding.until_seconds);
    default:
      return unreachable(finding);
  }
}

type Of<R extends Finding["reason"]> = Extract<Finding, { readonly reason: R }>;

function clientWords(
  finding: Of<"FRAMEWORK_AWAY" | "NOT_SUBSCRIBED_TO_ROLE" | "SUPPRESSED" | "AT_OFFER_CAP">,
): Words {
  switch (finding.reason) {
    case "FRAMEWORK_AWAY":
      return {
        text:
          (finding.isSinceStart
            ? `The framework has not reconnected since the master restarted ${ago(finding.since_seconds)}. `
            : `The framework has been disconnected for ${span(finding.since_seconds)}. `) +
          `It will be removed in ${span(finding.until_seconds)} unless it reconnects.`,
        help: "Start the framework's scheduler. It must SUBSCRIBE with its existing framework ID.",
      };
    case "NOT_SUBSCRIBED_TO_ROLE":
      return {
        text: `The framework is not subscribed to the role '${finding.role}'.`,
        help: `Add '${finding.role}' to FrameworkInfo.roles with an UPDATE_FRAMEWORK call.`,
      };
    case "SUPPRESSED":
      return {
        text: `The framework has paused (suppressed) resource offers for the role '${finding.role}'.`,
        help:
          "This is normal when it has nothing to run. It resumes offers by sending REVIVE for " +
          `'${finding.role}'.`,
      };
    case "AT_OFFER_CAP":
      return {
        text:
          "The framework has reached its limit of outstanding offers " +
          `(${finding.outstanding_offers}).`,
        help: "The framework must accept or decline some offers before it gets more.",
      };
    default:
      return unreachable(finding);
  }
}

function agentWords(
  finding: Of<
    | "AGENT_UNREACHABLE"
    | "AGENT_DEACTIVATED"
    | "AGENT_DRAINING"
    | "AGENT_DRAINED"
    | "AGENT_OVERCOMMITTED"
    | "AGENT_OBSTRUCTED"
    | "AGENT_LEFT"
  >,
  agent: string,
): Words {
  switch (finding.reason) {
    case "AGENT_UNREACHABLE":
      return {
        text: `The agent stopped responding and was marked unreachable ${ago(finding.since_seconds)}.`,
        help:
          "Restart the agent or its machine. If it is permanently lost, run: rimrock agent " +
          `gone ${agent}`,
      };
    case "AGENT_DEACTIVATED":
      return {
        text: "An operator deactivated (cordoned) the agent, so it gets no new tasks.",
        help: `To use it again, run: rimrock agent reactivate ${agent}`,
      };
    case "AGENT_DRAINING":
      return {
        text:
          `The agent has been draining for ${span(finding.since_seconds)}, so it gets no new ` +
          "tasks.",
        help: `After its tasks have exited, run: rimrock agent reactivate ${agent}`,
      };
    case "AGENT_DRAINED":
      return drainedWords(finding, agent);
    case "AGENT_OBSTRUCTED":
      return {
        text:
          `The agent has been unable to start tasks for ${span(finding.since_seconds)}: ` +
          `${finding.obstacle}.`,
        help:
          "Running tasks are not affected. The agent gets new tasks again once the problem is " +
          "fixed.",
      };
    case "AGENT_LEFT":
      return {
        text: `The agent process was stopped ${span(finding.since_seconds)} ago; any remaining tasks keep running.`,
        help: `Restart the agent. If it is permanently lost, run: rimrock agent gone ${agent}`,
      };
    case "AGENT_OVERCOMMITTED":
      return {
        text:
          "The agent is overcommitted: its tasks are allocated more resources than it has, " +
          "because unreachable tasks returned or its resources were reduced.",
        help: "Stop some of the agent's tasks. To list them, run: rimrock task list",
      };
    default:
      return unreachable(finding);
  }
}

function drainedWords({ fleet }: Of<"AGENT_DRAINED">, agent: string): Words {
  if (fleet === undefined)
    return {
      text: "The agent is drained, so it gets no new tasks.",
      help: `To use it again, run: rimrock agent reactivate ${agent}`,
    };
  return {
    text: `The machine is off. Fleet ${fleet} switches it on when work waits for it.`,
    help: "To see the fleet's state, run: rimrock fleet list",
  };
}

function barrierWords(
  finding: Of<
    | "AGENT_NOT_MULTI_ROLE"
    | "AGENT_NOT_HIERARCHICAL"
    | "AGENT_NOT_STRICT"
    | "AGENT_NOT_FOR_ROLE"
    | "FRAMEWORK_NOT_GPU_AWARE"
    | "FRAMEWORK_NOT_REGION_AWARE"
    | "CONSTRAINED"
  >,
): Words {
  switch (finding.reason) {
    case "AGENT_NOT_MULTI_ROLE":
      return {
        text: "The framework uses multiple roles, which the agent does not support.",
        help: "Upgrade the agent to a version with the MULTI_ROLE capability.",
      };
    case "AGENT_NOT_HIERARCHICAL":
      return {
        text: "The role is nested (like 'parent/child'), which the agent does not support.",
        help: "Upgrade the agent to a version with the HIERARCHICAL_ROLE capability.",
      };
    case "AGENT_NOT_FOR_ROLE":
      return {
        text: "The agent's fleet does not allow the team, or is about to stop the machine.",
        help: "Run 'rimrock fleet list', and add the team to the fleet's 'roles'.",
      };
    case "AGENT_NOT_STRICT":
      return {
        text:
          "The agent cannot enforce strict isolation between tenants, so only operators may " +
          "run tasks on it.",
        help:
          "Upgrade the agent and run it as root with --containerizer cgroups. Its log shows " +
          "what is missing. For a local cluster, use 'rimrock start --docker'.",
      };
    case "FRAMEWORK_NOT_GPU_AWARE":
      return {
        text: "The agent has GPUs, so it is offered only to frameworks that declare GPU support.",
        help: "Add the GPU_RESOURCES capability to the framework.",
      };
    case "FRAMEWORK_NOT_REGION_AWARE":
      return {
        text:
          `The agent is in a remote region ('${finding.region}'; the master is in ` +
          `'${finding.home_region}'), and the framework does not support remote regions.`,
        help: "Add the REGION_AWARE capability to the framework.",
      };
    case "CONSTRAINED":
      return {
        text:
          "The agent does not match the framework's offer constraints for the role " +
          `'${finding.role}': ${finding.constraint}.`,
        help: "Change the constraints with an UPDATE_FRAMEWORK call, or change the agent's attributes.",
      };
    default:
      return unreachable(finding);
  }
}

function lackWords(finding: Of<"TOO_SMALL" | "RESERVED" | "NOT_UNDERSTOOD" | "IN_USE">): Words {
  switch (finding.reason) {
    case "TOO_SMALL":
      return {
        text:
          "The agent is too small even when idle: needs " +
          `${formatResource(finding.kind, finding.wanted)}, has at most ` +
          `${formatAmount(finding.kind, finding.free)}.`,
        help: "Request fewer resources, or add larger agents.",
      };
    case "RESERVED":
      return {
        text: `The matching resources (${finding.amount}) are reserved for the team '${finding.role}'.`,
        help:
          `Use the role '${finding.role}' or one of its subroles, or remove the reservation ` +
          "(UNRESERVE).",
      };
    case "NOT_UNDERSTOOD":
      return {
        text:
          "The matching resources are offered only to frameworks with the " +
          `${finding.capability} capability.`,
        help: `Add the ${finding.capability} capability to the framework.`,
      };
    case "IN_USE": {
      const { holder, amount } = finding;
      const whose = holder === undefined ? "" : `, mostly of ${client(holder)}`;
      return {
        text: `Insufficient free resources for ${amount}: the rest is allocated to tasks${whose}.`,
        help: "Wait for tasks to finish, stop some tasks, or add agents.",
      };
    }
    default:
      return unreachable(finding);
  }
}

function heldWords({ claim, holder, until_seconds: until, kept }: Of<"HELD_FOR_CLAIM">): Words {
  const role = holder.role === HIDDEN_NAME ? "" : ` in the team '${holder.role}'`;
  const name = claim === HIDDEN_NAME ? "other work" : claim;
  if (kept)
    return {
      text: `The free resources are kept for ${name}${role}, to restart there.`,
      help: "Wait for the restart. Stopping a service, or scaling it down, releases what is kept for it.",
    };
  const start = until === undefined ? "" : `, which is expected to start within ${span(until)}`;
  const backfill = until === undefined ? "" : ", or set a time limit that ends before then";
  return {
    text: `The free resources are held for ${name}${role}${start}.`,
    help: `Wait for that work to start${backfill}. To see what each team waits for, run: rimrock team list`,
  };
}

function lostWords(
  finding: Of<
    "LOWER_SHARE" | "EQUAL_SHARE" | "HIGHER_PRIORITY" | "CAME_LATER" | "DRAWN" | "OFFERED_TO_OTHER"
  >,
  latest: rimrock.WhyGroup,
): Words {
  const other = client(finding.holder);
  const offered = `Offered to ${other} ${ago(finding.since_seconds)}`;
  const wait = "Wait until that offer is declined or times out";
  switch (finding.reason) {
    case "LOWER_SHARE": {
      const { share_most, other_share_most, difference_most } = latest;
      const ahead = between(finding.difference, difference_most);
      const others = between(finding.other_share, other_share_most);
      const shares = `${others} vs. ${between(finding.share, share_most)}`;
      return {
        text: `${offered}, because its share plus its open offers was lower by ${ahead} (${shares}).`,
        help:
          `${wait}. To give a role a larger fair share, raise its weight: rimrock weight set ` +
          "ROLE=2",
      };
    }
    case "EQUAL_SHARE":
      return {
        text:
          `${offered}. Both had the same share plus open offers ` +
          `(${between(finding.share, latest.share_most)}), so they take turns.`,
        help: `${wait}; the resources then go to the next framework.`,
      };
    case "HIGHER_PRIORITY":
      return {
        text:
          `${offered}, because its role has a higher priority ` +
          `(${number(finding.other_priority)} vs. ${number(finding.priority)}).`,
        help:
          `${wait}, or raise the role's priority: rimrock role priority ` +
          `ROLE=${number(finding.other_priority)}`,
      };
    case "CAME_LATER":
      return {
        text: `${offered}, before this framework subscribed.`,
        help: `${wait}.`,
      };
    case "DRAWN":
      return {
        text: `${offered}, which the allocation policy chose at random.`,
        help: `${wait}. A higher weight improves a role's chances: rimrock weight set ROLE=2`,
      };
    case "OFFERED_TO_OTHER":
      return {
        text: `${offered}.`,
        help: `${wait}.`,
      };
    default:
      return unreachable(finding);
  }
}

function quotaWords(finding: Of<"QUOTA_LIMIT" | "QUOTA_HEADROOM">): Words {
  const { kind } = finding;
  switch (finding.reason) {
    case "QUOTA_LIMIT": {
      const { role, limit, consumed, wanted } = finding;
      const enough = number(consumed + wanted);
      return {
        text:
          `Quota exceeded for the team '${role}': needs ${formatResource(kind, wanted)}, but ` +
          `${formatAmount(kind, consumed)} of its limit of ${formatAmount(kind, limit)} is ` +
          "already allocated.",
        help:
          "Stop some of the role's tasks, or raise its limit: " +
          `\`${shellLine(["rimrock", "quota", "set", role, "--limit", `${kind}=${enough}`])}\`. That ` +
          "replaces the whole quota, so include the other values from `rimrock quota list`.",
      };
    }
    case "QUOTA_HEADROOM": {
      const { free, wanted, guaranteed } = finding;
      const owed = guaranteed
        .map(({ role, lacking }) => `team '${role}' still needs ${formatAmount(kind, lacking)}`)
        .join(", ");
      const [first] = guaranteed;
      const kept = guaranteed.reduce((sum, { lacking }) => sum + lacking, 0);
      // The list may be cut short, and then does not add up to the shortage.
      const part = kept < free && free - kept < wanted ? `${formatAmount(kind, kept)} of ` : "";
      return {
        text:
          `Needs ${formatResource(kind, wanted)}, but ${part}the ${formatAmount(kind, free)} free in ` +
          `the cluster is held back for quota guarantees: ${owed}.`,
        help:
          "Add agents, or lower a guarantee with `rimrock quota set " +
          `${first?.role ?? "ROLE"}\`, which replaces the quota that \`rimrock quota list\` ` +
          "shows. A preemptible role can borrow a guarantee that was set with --lend.",
      };
    }
    default:
      return unreachable(finding);
  }
}

const REFUSALS: { readonly [C in RefusingCall]: string } = {
  DECLINE: "The framework declined these resources",
  REPEATED_DECLINE: "The framework keeps declining its offers, so the master is backing off",
  ACCEPT: "The framework left these resources unused when it accepted an offer",
  INVALID_ACCEPT: "The framework tried to accept these resources together with an invalid offer",
  TIMEOUT: "The framework did not respond to the last offer in time",
};

function refusalWords(finding: Of<"REFUSED" | "BRAKED">, latest: number): Words {
  const first = span(finding.until_seconds);
  const last = span(latest);
  const isBackoff = finding.call === "REPEATED_DECLINE";
  const until = isBackoff ? `up to ${last}` : first === last ? first : `${first} to ${last}`;
  switch (finding.reason) {
    case "REFUSED":
      return {
        text: `${REFUSALS[finding.call]}; not offered again for ${until}, unless more becomes free.`,
        help: `The framework can send REVIVE to get offers again now. ${
          isBackoff
            ? "The backoff also ends when one of its tasks starts or ends. A few agents at a time " +
              "are offered sooner. RIMROCK_MAX_OFFER_BACKOFF limits the delay."
            : "Its Filters.refuse_seconds sets the delay."
        }`,
      };
    case "BRAKED":
      return {
        text:
          "Rate limited: the framework responds to this agent's offers more than once per " +
          `second; not offered again for ${until}.`,
        help:
          "The framework should decline for longer (Filters.refuse_seconds), or send SUPPRESS " +
          "while it has nothing to run.",
      };
    default:
      return unreachable(finding);
  }
}

function client({ framework_name, framework_id, role, builtIn }: NamedClient): string {
  if (framework_id === HIDDEN_NAME) return "another framework";
  if (builtIn !== undefined) return `${builtIn} in the team '${role}'`;
  return `framework '${framework_name}' (${framework_id}, role '${role}')`;
}
