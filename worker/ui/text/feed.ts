/** The overview's feed: the changes that people care about, with repetitions folded into one. */
import { jobOf } from "../../protocol/jobs/framework.ts";
import type { ClusterEvent, EventPage, Quota } from "../../protocol/records/events.ts";
import type { TaskRecord } from "../../protocol/records/records.ts";
import { runOf } from "../../protocol/runs/run-tasks.ts";
import { serviceOf } from "../../protocol/services/framework.ts";
import { formatAmounts, formatCount, formatNumber } from "../../std/readable.ts";

export type Topic =
  | "deployment"
  | "rollback"
  | "scaling"
  | "removal"
  | "pause"
  | "failure"
  | "recovery"
  | "agent"
  | "agent lost"
  | "sharing"
  | "preemption";

/** The types of the feed, each with its topic and the words that follow its subject. */
const KINDS = {
  "service.deployed": ["deployment", "was deployed"],
  "service.rolled_back": ["rollback", "was rolled back"],
  "service.cancelled": ["rollback", "had a deployment canceled"],
  "service.paused": ["pause", "is waiting for promotion"],
  "service.scaled": ["scaling", "was scaled"],
  "service.deleted": ["removal", "was deleted"],
  "service.failed": ["failure", "failed to deploy"],
  "service.crash_loop": ["failure", "entered a crash loop"],
  "service.backup_failed": ["failure", "could not be backed up"],
  "service.backup_overdue": ["failure", "has an overdue backup"],
  "service.stuck": ["failure", "needs an operator"],
  "service.recovered": ["recovery", "recovered"],
  "service.down": ["failure", "went down"],
  "service.degraded": ["failure", "became degraded"],
  "service.up": ["recovery", "came back"],
  "job.failing": ["failure", "failed"],
  "job.missed": ["failure", "missed a run"],
  "job.paused": ["pause", "was paused"],
  "job.recovered": ["recovery", "recovered"],
  "run.failed": ["failure", "failed"],
  "run.stuck": ["failure", "got stuck"],
  "job.stuck": ["failure", "got stuck"],
  "agent.added": ["agent", "joined"],
  "agent.returned": ["agent", "came back"],
  "agent.drained": ["agent", "finished draining"],
  "agent.unreachable": ["agent lost", "became unreachable"],
  "agent.stopped": ["agent lost", "stopped"],
  "agent.gone": ["removal", "left the cluster"],
  "quota.changed": ["sharing", "has a new quota"],
  "weight.changed": ["sharing", "has a new weight"],
  "priority.changed": ["sharing", "has a new priority"],
  "task.preempted": ["preemption", "was preempted"],
} as const satisfies { readonly [T in ClusterEvent["type"]]?: readonly [Topic, string] };

export const feedTypes: readonly string[] = Object.keys(KINDS);

export interface Change {
  /** The newest of its events. */
  readonly event: ClusterEvent;
  readonly count: number;
  readonly topic: Topic;
  /** The line reads `lead subject action`, with a link on the subject. */
  readonly lead?: string;
  readonly subject: string;
  readonly action: string;
  readonly detail?: string;
}

type Group = [newest: ClusterEvent, ...earlier: ClusterEvent[]];

/** The longest pause between two events of one change. */
const FOLD_MS = 600_000;

/** Newest first. */
export function changesOf({ events, next }: EventPage): Change[] {
  const groups: Group[] = [];
  const open = new Map<string, Group>();
  const continues = (group: Group, { time }: ClusterEvent): boolean =>
    Date.parse(group.at(-1)?.time ?? "") - Date.parse(time) <= FOLD_MS;
  for (const event of events) {
    const group = open.get(keyOf(event));
    if (group && continues(group, event)) group.push(event);
    else {
      const begun: Group = [event];
      groups.push(begun);
      open.set(keyOf(event), begun);
    }
  }
  const oldest = next === undefined ? undefined : events.at(-1);
  return groups.flatMap((group) => {
    // The next page may have more of it.
    const more = oldest && continues(group, oldest) ? "+" : "";
    return changeOf(group, formatNumber(group.length) + more) ?? [];
  });
}

function keyOf(event: ClusterEvent): string {
  if ("agent" in event) return event.type;
  if ("task" in event) return `${ownerOf(event.task).join()} ${event.preemption?.claim?.name}`;
  const isRepeated = "definition" in event && /scaled|failing|missed|crash_loop/.test(event.type);
  return isRepeated ? `${event.type} ${event.definition.id}` : String(event.number);
}

function changeOf(group: Group, counted: string): Change | undefined {
  const kinds: Readonly<Record<string, readonly [Topic, string]>> = KINDS;
  const [event] = group;
  const [topic, action = ""] = kinds[event.type] ?? [];
  if (topic === undefined) return undefined;
  const change = { event, count: group.length, topic, action };
  if ("definition" in event) return { ...change, ...announced(event) };
  if ("agent" in event) {
    const names = group.flatMap((it) => ("agent" in it ? it.agent.hostname : []));
    // One agent may have come and gone several times.
    const distinct = [...new Set(names)].sort();
    if (distinct.length === 1)
      return { ...change, count: 1, lead: "Machine", subject: event.agent.hostname };
    const subject = `${counted.replace(/[\d,]+/, formatNumber(distinct.length))} machines`;
    return { ...change, subject, detail: distinct.join(", ") };
  }
  if ("task" in event) {
    const claim = event.preemption?.claim;
    const [kind, subject] = ownerOf(event.task);
    const tasks = group.length === 1 ? "1 task" : `${counted} tasks`;
    const detail = `${tasks} made room for ${claim?.name ?? "other work"}`;
    return { ...change, lead: kind, subject, detail };
  }
  if (!("role" in event && "after" in event)) return undefined;
  const detail =
    event.type === "quota.changed"
      ? quotaText(event.after)
      : `Changed from ${event.before} to ${event.after}`;
  return { ...change, lead: "Team", subject: event.role, detail };
}

function announced({
  type,
  definition: { id, message, deployed },
}: ClusterEvent<"service" | "job" | "run">): Partial<Change> & Pick<Change, "subject"> {
  if (!type.startsWith("service.")) {
    // The feed has its own times.
    const detail = message.replace(/^The run scheduled for \S+ (?:failed: )?/, (lead) =>
      lead.endsWith("failed: ") ? "" : "The run ",
    );
    return { lead: type.startsWith("job.") ? "Job" : "Run", subject: id, detail };
  }
  if (type === "service.scaled")
    return {
      subject: id,
      action: "was autoscaled",
      detail: message.replace(/^Autoscaled from/, "From"),
    };
  // The line already names the service.
  if (/\.(?:down|degraded|up)$/.test(type))
    return { subject: id, detail: message.replace(`Service ${id}`, "It") };
  // These messages only repeat the action, or name the deployment by its ID.
  if (!/deployed|rolled_back|deleted/.test(type)) return { subject: id, detail: message };
  if (deployed === undefined) return { subject: id };
  const instances = formatCount(deployed.instances, "instance");
  if (deployed.scaled)
    return { subject: id, topic: "scaling", action: `was scaled to ${instances}` };
  const { version_number: version } = deployed;
  return { subject: id, detail: version ? `Version ${version}, ${instances}` : instances };
}

function quotaText({ guarantees, limits }: Quota): string {
  const parts = Object.entries({ Guarantee: guarantees, Limit: limits })
    .filter(([, amounts]) => Object.keys(amounts).length > 0)
    .map(([name, amounts]) => `${name}: ${formatAmounts(amounts)}`);
  return parts.join(". ") || "No guarantee and no limit";
}

function ownerOf(task: TaskRecord): readonly [kind: string, name: string] {
  const [service, job, run] = [serviceOf(task), jobOf(task), runOf(task)];
  if (service) return ["Service", service];
  if (job) return ["Job", job.name];
  return run ? ["Run", run] : ["Framework", task.framework.name];
}
