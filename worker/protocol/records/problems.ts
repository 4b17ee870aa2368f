/**
 * Every kind of problem. `rimrock status`, the UI, the filter `alerts` and the reference are made
 * from this table.
 */

import { ALERT_EVENTS, type AlertName, type EventType } from "./alerts.ts";
import { FLEET_PROBLEMS } from "./fleet-problems.ts";

export interface ProblemKind {
  /** An `outage` is a failure that a service's users see. */
  readonly severity: "outage" | "failed" | "away" | "waiting";
  /** Each `{name}` in it and in the advice stands for a fact of the problem. */
  readonly sentence: string;
  /** The next step, and the words after `rimrock` that take it. */
  readonly advice: readonly [step: string, command: string];
  /** Its alert and when that is sent, or why it has none. */
  readonly alert: readonly [name: AlertName, after: string] | { readonly none: string };
}

const SERVICE = ["View the service", "service show {id}"] as const;
const VOLUMES = ["List the volumes", "volume list --service {id}"] as const;
const MACHINE = ["Check the machine", "agent show {id}"] as const;
const JOB = ["View the job", "job show {id}"] as const;
const RUN = ["View the run", "runs show {id}"] as const;
const CLAIM = ["See why", "why {ref}"] as const;

const NOT_YET = { none: "It comes before an outage, which has an alert if it lasts." };
const QUEUED = { none: "Waiting is normal on a full cluster, and the submitter sees why." };
const SUMMARY = { none: "It sums up other problems." };
const BY_COMMAND = { none: "The command that caused it has reported it." };
const OF_OWNER = { none: "The work's owner handles its failures." };

export const PROBLEMS = {
  "service.lost": {
    severity: "outage",
    sentence: "Service {id} is down",
    advice: SERVICE,
    alert: ["outage", "its machines become unreachable"],
  },
  "service.down": {
    severity: "outage",
    sentence: "Service {id} is down",
    advice: SERVICE,
    alert: ["outage", "30 s without a running process"],
  },
  "service.unhealthy": {
    severity: "outage",
    sentence: "Service {id} is down",
    advice: SERVICE,
    alert: ["outage", "30 s of failing health checks"],
  },
  "service.interrupted": {
    severity: "outage",
    sentence: "Service {id} is down",
    advice: SERVICE,
    alert: ["outage", "75 s of an update, a drain, a move or a wait for resources"],
  },
  "service.crashing": {
    severity: "outage",
    sentence: "Service {id} keeps failing",
    advice: SERVICE,
    alert: ["outage", "the third failure, with less than 5 min of uptime between them"],
  },
  "service.network": {
    severity: "outage",
    sentence: "Service {id} has a network problem",
    advice: SERVICE,
    alert: ["outage", "30 s"],
  },
  "service.requests_fail": {
    severity: "outage",
    sentence: "Service {id} responds with errors",
    advice: SERVICE,
    alert: ["outage", "about a minute"],
  },
  "service.requests_hang": {
    severity: "outage",
    sentence: "Service {id} does not respond",
    advice: SERVICE,
    alert: ["outage", "about a minute"],
  },
  "service.requests_partial": {
    severity: "failed",
    sentence: "Service {id} fails some of its requests",
    advice: ["View the logs", "service logs {id}"],
    alert: ["outage", "about a minute, or five failures on a quiet site"],
  },
  "service.url": {
    severity: "waiting",
    sentence: "One client of service {id} keeps failing on one URL",
    advice: ["View the logs", "service logs {id}"],
    alert: { none: "Any client can cause it, and no other is affected." },
  },
  "service.port": {
    severity: "failed",
    sentence: "A published port of service {id} is not open",
    advice: SERVICE,
    alert: { none: "A port that was open before sends its machine's alert." },
  },
  "service.stuck": {
    severity: "failed",
    sentence: "Service {id} has an instance that needs an operator",
    advice: SERVICE,
    alert: ["outage", "its machine becomes unreachable"],
  },
  "service.degraded": {
    severity: "failed",
    sentence: "Service {id} has failing instances",
    advice: SERVICE,
    alert: ["outage", "30 s"],
  },
  "services.network": {
    severity: "outage",
    sentence: "Services {ids} have a network problem",
    advice: SERVICE,
    alert: ["outage", "30 s"],
  },
  "services.cause": {
    severity: "outage",
    sentence: "{count} services fail for one reason: {ids}",
    advice: ["View the first", "service show {id}"],
    alert: ["outage", "the time for the first of each team, which stands for the others"],
  },
  "service.crashed": {
    severity: "failed",
    sentence: "Service {id} crashed {how}",
    advice: ["View the logs", "service logs {id} --failed"],
    alert: NOT_YET,
  },
  "service.checks": {
    severity: "failed",
    sentence: "Service {id} has {tasks}",
    advice: ["View the logs", "service logs {id}"],
    alert: NOT_YET,
  },
  "service.failing": {
    severity: "failed",
    sentence: "Service {id} {failure}",
    advice: SERVICE,
    alert: NOT_YET,
  },
  "service.waiting": {
    severity: "waiting",
    sentence: "Service {id} {waits}",
    advice: SERVICE,
    alert: { none: "It still serves, or waits for the person who deploys it." },
  },
  "service.slow": {
    severity: "waiting",
    sentence: "Service {id} is still being deployed",
    advice: SERVICE,
    alert: ["deployment", "the deployment fails"],
  },
  "service.half_updated": {
    severity: "waiting",
    sentence: "The update of service {id} is unfinished",
    advice: SERVICE,
    alert: ["deployment", "the deployment fails"],
  },
  "service.backup": {
    severity: "failed",
    sentence: "Service {id} has a backup problem",
    advice: SERVICE,
    alert: ["backup", "a backup fails, or is an hour late"],
  },
  "service.two_servers": {
    severity: "failed",
    sentence: "Service {id} shares its directory with a second database",
    advice: SERVICE,
    alert: { none: "Only an earlier release accepted that, and each plan warns." },
  },
  "services.budgets": {
    severity: "failed",
    sentence: "The disruption budget of {services} is not enforced",
    advice: SERVICE,
    alert: BY_COMMAND,
  },
  "services.more": {
    severity: "waiting",
    sentence: "{services} attention",
    advice: ["List the services", "service list --state {states}"],
    alert: SUMMARY,
  },
  "volume.diverged": {
    severity: "failed",
    sentence: "A volume of {id} has two copies with different data",
    advice: VOLUMES,
    alert: { none: "Both copies are kept until someone chooses." },
  },
  "volume.renaming": {
    severity: "failed",
    sentence: "A volume of {id} is between two names",
    advice: VOLUMES,
    alert: BY_COMMAND,
  },

  "agent.unreachable": {
    severity: "away",
    sentence: "Agent {name} is unreachable",
    advice: MACHINE,
    alert: ["machine", "75 s without contact, unless it is drained"],
  },
  "agent.unready": {
    severity: "away",
    sentence: "Agent {name} cannot start tasks",
    advice: MACHINE,
    alert: ["machine", "its report"],
  },
  "agent.away": {
    severity: "away",
    sentence: "Agent {name} is {stopped}",
    advice: MACHINE,
    alert: { none: "It is usually restarting, and otherwise becomes unreachable." },
  },
  "agents.many": {
    severity: "away",
    sentence: "{agents} cannot run new tasks",
    advice: ["List the agents", "agent list --state faulty,stopped"],
    alert: SUMMARY,
  },
  "agent.disk": {
    severity: "waiting",
    sentence: "The disk of agent {name} is filling up",
    advice: ["List its volumes", "volume list --agent {id}"],
    alert: ["disk", "its report"],
  },
  "agent.port": {
    severity: "failed",
    sentence: "Agent {name} has lost a port",
    advice: MACHINE,
    alert: ["fault", "its report"],
  },
  "agent.clock": {
    severity: "failed",
    sentence: "The clock of agent {name} is wrong",
    advice: MACHINE,
    alert: ["fault", "an error of a minute"],
  },
  "agent.certificate": {
    severity: "failed",
    sentence: "A certificate on agent {name} was not renewed",
    advice: ["See why", "logs /rimrock-ingress"],
    alert: ["fault", "its last two weeks, or the last sixth of a short lifetime, begin"],
  },
  "agent.gpus_failed": {
    severity: "failed",
    sentence: "Agent {name} has withdrawn GPUs",
    advice: MACHINE,
    alert: ["machine", "its report"],
  },
  "agent.gpus_idle": {
    severity: "waiting",
    sentence: "Agent {name} has {gpus}",
    advice: ["List its tasks", "task list --agent {id}"],
    alert: { none: "Idle GPUs are waste, but nothing fails." },
  },
  ...FLEET_PROBLEMS,

  "job.failed": {
    severity: "failed",
    sentence: "Job {id} has failed{times}",
    advice: JOB,
    alert: ["job", "a run fails"],
  },
  "job.skipped": {
    severity: "waiting",
    sentence: "Job {id} skipped its last run",
    advice: JOB,
    alert: ["job", "a run is missed"],
  },
  "job.late": {
    severity: "waiting",
    sentence: "Job {id} is behind schedule",
    advice: JOB,
    alert: ["job", "the limits in its `alarms`"],
  },
  "job.stuck": {
    severity: "failed",
    sentence: "Job {id} is stuck",
    advice: JOB,
    alert: ["job", "its machine becomes unreachable"],
  },
  "jobs.secret": {
    severity: "failed",
    sentence: "{work} cannot start without the secret '{name}': {ids}",
    advice: ["List the secrets", "secret list"],
    alert: ["job", "the first job of each team fails; runs send none"],
  },
  "jobs.more": {
    severity: "waiting",
    sentence: "{jobs} attention",
    advice: ["List the jobs", "job list --state troubled"],
    alert: SUMMARY,
  },
  "run.stuck": {
    severity: "failed",
    sentence: "Run {name} is stuck",
    advice: RUN,
    alert: ["run", "its machine becomes unreachable"],
  },
  "run.held": {
    severity: "failed",
    sentence: "Run {name} is held",
    advice: RUN,
    alert: ["run", "an import"],
  },
  "run.failing": {
    severity: "failed",
    sentence: "Run {id} has {count} recent task failures",
    advice: RUN,
    alert: OF_OWNER,
  },
  "run.spare": {
    severity: "waiting",
    sentence: "Run {id} is waiting for spare CPUs",
    advice: ["See why", "why run {id}"],
    alert: QUEUED,
  },
  "claim.impossible": {
    severity: "failed",
    sentence: "{work} cannot be scheduled",
    advice: CLAIM,
    alert: { none: "Its submitter sees why. Services and jobs have their own alerts." },
  },
  "claim.quota": {
    severity: "waiting",
    sentence: "{work} is waiting for quota",
    advice: CLAIM,
    alert: QUEUED,
  },
  "claim.late": {
    severity: "waiting",
    sentence: "{work} has been waiting for {time}",
    advice: CLAIM,
    alert: QUEUED,
  },
  "claims.impossible": {
    severity: "failed",
    sentence: "{items} cannot be scheduled",
    advice: ["Show the waiting work", "team show {team}"],
    alert: SUMMARY,
  },
  "claims.waiting": {
    severity: "waiting",
    sentence: "{items} {wait}",
    advice: ["Show the waiting work", "team show {team}"],
    alert: SUMMARY,
  },

  "framework.disconnected": {
    severity: "away",
    sentence: "Framework {name} is disconnected",
    advice: ["Check its scheduler", "framework show {id}"],
    alert: ["framework", "30 s, if it has tasks"],
  },
  "framework.lost": {
    severity: "failed",
    sentence: "Framework {name} was removed with its tasks",
    advice: ["Check its scheduler", "framework show {id}"],
    alert: ["framework", "its failover timeout"],
  },
  "framework.starved": {
    severity: "waiting",
    sentence: "Framework {name} is not receiving resource offers",
    advice: ["See why", "why framework {id}"],
    alert: ["offers", "10 min"],
  },
  "framework.libmesos": {
    severity: "waiting",
    sentence: "A client tried to register with libmesos' v0 protocol",
    advice: ["See which frameworks are missing", "framework list"],
    alert: { none: "Any client can cause it." },
  },
  "task.failing": {
    severity: "failed",
    sentence: "Task {name} of framework {framework} {failure}",
    advice: ["View the logs", "logs --all {id}"],
    alert: OF_OWNER,
  },
  "role.limit": {
    severity: "waiting",
    sentence: "Team {id} has reached its quota limit",
    advice: ["Review its limit", "team show {id}"],
    alert: { none: "The limit works as it was set." },
  },
  "role.below_share": {
    severity: "waiting",
    sentence: "Team {id} is below its fair share",
    advice: ["Compare the teams", "team list"],
    alert: ["share", "10 min"],
  },
  "role.uploads": {
    severity: "waiting",
    sentence: "Team {id} has used {percent} % of its upload limit",
    advice: ["List the services", "service list"],
    alert: { none: "Running work needs no uploads, and a rejected one names the limit." },
  },

  "master.disk": {
    severity: "failed",
    sentence: "The control plane cannot save changes",
    advice: ["Check again", "status"],
    alert: ["master", "10 s, if the master itself can still write"],
  },
  "master.policy": {
    severity: "failed",
    sentence: "The cluster's allocation policy is not deployed",
    advice: ["See the policies", "policy show"],
    alert: ["master", "the master starts"],
  },
  "master.history": {
    severity: "waiting",
    sentence: "Writes to the history database are delayed",
    advice: ["Try a query", "history tasks"],
    alert: ["master", "a minute of failed writes"],
  },
  "master.limit": {
    severity: "waiting",
    sentence: "A daily limit of Cloudflare's Free plan is near",
    advice: ["See the causes", "cost"],
    alert: ["master", "90 % of a limit, or 50 % at a pace that reaches it before midnight UTC"],
  },
  "hook.disabled": {
    severity: "waiting",
    sentence: "Webhook {name} is disabled",
    advice: ["Enable it", "hook enable {name}"],
    alert: ["hook", "it is disabled"],
  },
  "hook.failing": {
    severity: "waiting",
    sentence: "Webhook {name} cannot deliver events",
    advice: ["Test it", "hook test {name}"],
    alert: ["hook", "5 min"],
  },
  "hook.expiring": {
    severity: "waiting",
    sentence: "Webhook {name} stops in {time}",
    advice: ["Take it over", "hook enable {name} --take-over"],
    alert: ["hook", "its last two weeks begin"],
  },
  "token.expiring": {
    severity: "waiting",
    sentence: "{token} expires in {time}",
    advice: ["Replace it", "token list"],
    alert: ["token", "its last two weeks begin"],
  },
  "access.counted": {
    severity: "waiting",
    sentence: "{some} {trouble}",
    advice: ["List the {nouns}", "{noun} list"],
    alert: SUMMARY,
  },
} as const satisfies Readonly<Record<string, ProblemKind>>;

export type ProblemName = keyof typeof PROBLEMS;

type NamesIn<Text> = Text extends `${string}{${infer Name}}${infer Rest}`
  ? Name | NamesIn<Rest>
  : never;
type Facts<Text> = { readonly [Name in NamesIn<Text>]: string | number };

export type FactsOf<K extends ProblemName> = Facts<
  (typeof PROBLEMS)[K]["advice"][number] | (typeof PROBLEMS)[K]["sentence"]
>;

export function sentenceOf<K extends ProblemName>(
  kind: K,
  facts: Facts<(typeof PROBLEMS)[K]["sentence"]>,
): string {
  return filledIn(PROBLEMS[kind].sentence, facts);
}

/** In one pass, so that braces in a user's name stay text. */
export function filledIn(text: string, facts: Readonly<Record<string, string | number>>): string {
  return text.replace(/\{(\w+)\}/g, (_, name: string) => String(facts[name]));
}

/** The events of the filter `alerts`. */
export function alertTypes(): readonly EventType[] {
  const kinds: readonly ProblemKind[] = Object.values(PROBLEMS);
  const alerts = kinds.flatMap(({ alert }) => ("none" in alert ? [] : ALERT_EVENTS[alert[0]]));
  return [...new Set(alerts.flatMap(({ begins, ends }) => [...begins, ends]))];
}
