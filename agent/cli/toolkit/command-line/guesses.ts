/**
 * Advice for commands and flags that other tools have and `rimrock` lacks. The advice is only
 * printed. Where a command of ours does the same, `aliases.ts` runs that command instead.
 */

const CREATE = 'Write a file with "rimrock init", then run "rimrock apply -f FILE".';
const VALIDATE =
  'To check a file without changing anything, run "rimrock apply -f FILE --dry-run".';
const EDIT =
  'To change a service, edit its file and run "rimrock apply -f FILE". ' +
  'If you have no file, run "rimrock service show SERVICE --definition > FILE" first.';
const PREVIOUS =
  'To see the output of the task that failed last, run "rimrock service logs SERVICE --failed" ' +
  'or "rimrock job logs JOB --failed".';

/** The agent's options that errors advise. A local cluster's agents get them from variables. */
const AGENT_SETTINGS = {
  "allowed-capabilities": "LIST",
  "docker-allow-privileged": "true",
  "docker-allow-vulnerable": "true",
  "frameworks-home": "DIR",
  isolation: "LIST",
  "network-cni-config-dir": "DIR",
};
const FOR_LOCAL_AGENTS = Object.entries(AGENT_SETTINGS).map(([name, value]) => {
  const variable = `RIMROCK_AGENT_${name.toUpperCase().replaceAll("-", "_")}`;
  return [`start --${name}`, `To give the local agents this option, set ${variable}=${value}.`];
});

/** The keys are a first word, a noun and a verb, or a command and a flag. */
const ADVICE: ReadonlyMap<string, string> = new Map(
  Object.entries({
    up:
      'To deploy, run "rimrock apply -f compose.yaml", with --service NAME for one service. ' +
      'To start a local cluster, run "rimrock start".',
    down:
      'To stop a project or service, run "rimrock service stop NAME"; to remove it, "rimrock service delete NAME". ' +
      'To stop a local cluster, press Ctrl-C in the terminal of "rimrock start".',
    pull: 'To deploy the newest images of a Compose file, run "rimrock apply -f compose.yaml --pull".',
    compose:
      'Deploy a Compose file with "rimrock apply -f compose.yaml". Then use "rimrock service list", ' +
      '"logs PROJECT", "exec SERVICE", "service run SERVICE", "cp" and "service stop|start|restart PROJECT".',
    stop: 'To stop a project or service, run "rimrock service stop NAME". For a task, run "rimrock task kill TASK".',
    create: CREATE,
    validate: VALIDATE,
    diff: VALIDATE,
    plan: VALIDATE,
    edit: EDIT,
    rollout:
      'Use "rimrock service wait", "rimrock service versions", "rimrock service rollback" or ' +
      '"rimrock service restart".',
    "quota create": 'To set a guarantee or a limit, run "rimrock team set NAME".',
    "issuer create": 'To add an issuer, or replace all its rules, run "rimrock issuer set NAME".',
    "team delete":
      'A team is listed only while it has work or settings. To clear a setting, run "rimrock team set NAME --limit off".',
    "fleet create": 'Describe the fleet in a file, and run "rimrock fleet serve FILE".',
    "service validate": VALIDATE,
    "service edit": EDIT,
    "service update": EDIT,
    "service set-env": EDIT,
    "job validate": VALIDATE,
    "files put": 'To copy a file into a running task, run "rimrock cp FILE TASK:PATH".',
    "job create -f": 'To create a job from a file, run "rimrock apply -f FILE".',
    "logs --previous": PREVIOUS,
    "logs -p": PREVIOUS,
    "service logs --previous": PREVIOUS,
    "job logs --previous": PREVIOUS,
    "issuer set --client-secret":
      "Other users of this machine can read command lines, so use --client-secret-file FILE, or " +
      "--client-secret-file - for a prompt.",
    ...Object.fromEntries(FOR_LOCAL_AGENTS),
    "run --rm":
      'A run leaves no container. For "docker compose run", use "rimrock service run SERVICE".',
    "run --time": 'To limit the time of each attempt, use "rimrock run --limit TIME".',
    "run --schedule":
      'To run a command on a schedule, use "rimrock job create --schedule SCHEDULE".',
    "run --cron": 'To run a command on a schedule, use "rimrock job create --schedule SCHEDULE".',
    "run --dry-run":
      'To check a run without starting it, use "rimrock runs submit FILE --dry-run".',
    "run --plan": 'To check a run without starting it, use "rimrock runs submit FILE --plan".',
  }),
);

export function adviceFor(typed: string): string | undefined {
  return ADVICE.get(typed);
}
