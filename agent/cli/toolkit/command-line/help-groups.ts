/** How the help orders the commands. A noun is the first word of a command's name. */

import type { Command } from "../command.ts";

/** The commands that a new user needs first: how each is typed, and what it does. */
export const FIRST_COMMANDS: readonly (readonly [usage: string, purpose: string])[] = [
  ["start", "Start a local cluster on this machine"],
  ["run -- COMMAND", "Run a command on the cluster and show its output"],
  ["init", "Write a commented service or job file"],
  ["apply -f FILE", "Create or update services and jobs from files"],
  ["status", "Show the cluster's problems and resource usage"],
  ["describe NAME", "Show the details of a service, job, task, agent or other object"],
  ["why NAME", "Explain why a service, job or task is waiting or failing"],
  ["logs NAME", "Show the output of a service, job or task"],
  ["ui", "Open the web UI"],
];

/** The overview leaves this group out, so that a newcomer need not learn its words. */
export const MESOS_GROUP = "Mesos' names and frameworks";

/** Title → nouns. Every noun is in exactly one group. */
export const HELP_GROUPS: Readonly<Record<string, readonly string[]>> = {
  "Deploy and run": [
    "init",
    "apply",
    "service",
    "job",
    "run",
    "runs",
    "slurm",
    "secret",
    "volume",
    "ingress",
  ],
  Troubleshoot: ["describe", "why", "logs", "exec", "cp", "port-forward", "task", "files"],
  Monitor: ["status", "top", "ui", "events", "history", "usage", "cost", "hook"],
  "Manage machines": ["agent", "fleet", "maintenance"],
  "Share resources": ["team", "policy", "what-if"],
  "Control access": [
    ...["login", "logout", "whoami", "context", "proxy"],
    ...["token", "acl", "issuer", "isolation", "audit"],
  ],
  "Manage clusters": ["start", "demo", "cluster", "database"],
  Other: ["completion", "version", "help"],
  [MESOS_GROUP]: ["framework", "role", "quota", "weight", "claim"],
};

/** Introduces the help of each noun that has only subcommands. */
export const NOUN_MEANINGS: Readonly<Record<string, string>> = {
  service: "A service keeps a number of instances of a program running, like a Deployment.",
  job: "A job runs a command on a schedule, after other jobs or on request, like a CronJob.",
  runs: 'A detached run is a one-off command that was started with "rimrock run --detach".',
  slurm: "Slurm's commands, such as sbatch and squeue, can submit and manage runs.",
  secret: "A secret is an encrypted value that tasks receive as an environment variable or a file.",
  volume: "A persistent volume is a directory on one agent that keeps a service's data.",
  ingress: "Ingress brings requests from the internet to services, through a Cloudflare Tunnel.",
  task: "A task is one running command or container of a service, job, run or other framework.",
  files: "Each task has a sandbox: its working directory on the agent, with its logs and files.",
  history: "The history records finished tasks and past changes to the cluster.",
  hook: "A hook is a webhook: it sends the cluster's events to a URL.",
  agent: "An agent is a machine that runs tasks, like a Kubernetes node.",
  fleet: "A fleet is a set of equal machines that start when work waits, and stop when idle.",
  maintenance: "A maintenance schedule announces downtime, so that work can leave a machine first.",
  framework: "A framework is a scheduler: it is offered free resources and starts tasks on them.",
  team: "Teams share the cluster. Each has a fair share, and may have a guarantee and limits.",
  role: 'A role is what Mesos calls a team. "rimrock team" has all of its settings in one place.',
  quota: "A quota guarantees resources to a role, limits the role's resources, or both.",
  weight: "A role's weight sets its fair share of the cluster, relative to other roles.",
  policy: "The allocation policy decides which team gets free resources first.",
  claim: "A claim is a request for resources that are not free yet. Claims wait in one queue.",
  context: "A context is a saved login: a cluster's URL and your credentials for it.",
  token: "A token authenticates a user, a framework or a machine to the cluster.",
  acl: "Access control lists (ACLs) decide which users and programs may take which actions.",
  issuer: "An issuer is an OpenID Connect provider whose tokens are accepted for logging in.",
  isolation: "The isolation mode limits what the tasks of non-operators may do on a machine.",
  cluster: "One Rimrock installation can host several independent clusters.",
  database: "An optional PostgreSQL database stores the cluster's long-term history.",
};

export interface CommandGroup {
  readonly title: string;
  readonly commands: readonly Command[];
}

export function groupCommands(commands: readonly Command[]): readonly CommandGroup[] {
  return Object.entries(HELP_GROUPS).map(([title, nouns]) => ({
    title,
    commands: nouns.flatMap((noun) => commands.filter(({ name }) => firstWord(name) === noun)),
  }));
}

export function firstWord(text: string): string {
  return text.split(" ", 1)[0] ?? text;
}
