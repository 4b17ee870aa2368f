/** What a Docker, Kubernetes or Nomad user types first either works or names what does. */
import { expect, test } from "vitest";
import { commands } from "../../../agent/cli/commands/index.ts";
import { expandAliases } from "../../../agent/cli/toolkit/command-line/aliases.ts";
import { parseCommandLine } from "../../../agent/cli/toolkit/command-line/parse.ts";
import { FakeCli } from "./fake-cli.ts";

const names = commands.map(({ name }) => name);
const parse = (line: string) =>
  parseCommandLine(expandAliases(line.split(" "), names), commands, {});

test.each<[string, string, object?, string[]?]>([
  ["service deploy -f web.yaml", "service deploy", { file: ["web.yaml"] }],
  ["service deploy --file a --dry-run", "service deploy", { file: ["a"], plan: true }],
  ["service history web", "service versions", {}, ["web"]],
  ["service strays", "service orphans"],
  ["service exec -it web -- sh", "exec", { tty: true }, ["web"]],
  ["service stop web", "service stop"],
  ["stop service web", "service stop"],
  ["service rollback web --to 1", "service rollback", { to: "1" }],
  ["logs web --since 10m --timestamps", "logs", { since: "10m", timestamps: true }],
  ["drain S1 --plan", "agent drain", { plan: true }],
  ["node drain S1 --dry-run --wait", "agent drain", { plan: true, wait: true }],
  ["agent upgrade --all --plan", "agent upgrade", { "dry-run": true }],
  ["agent cordon S1", "agent deactivate", {}, ["S1"]],
  ["uncordon S1", "agent reactivate", {}, ["S1"]],
  ["job add a --cron @daily --timezone UTC", "job create", { schedule: "@daily", zone: "UTC" }],
  ["job dispatch backup", "job run", {}, ["backup"]],
  ["job history backup", "job history"],
  ["run logs backup", "runs logs", {}, ["backup"]],
  ["run list", "runs list"],
  ["run --json list --all", "runs list", { all: true }],
  ["run show backup", "runs show", {}, ["backup"]],
  ["run -- list", "run", {}, ["list"]],
  ["run hostname", "run", {}, ["hostname"]],
  ["volume list", "volume list"],
  ["describe web", "describe", {}, ["web"]],
  ["inspect web", "describe", {}, ["web"]],
  ["describe pod web", "task show", {}, ["web"]],
  ["describe policy", "policy show"],
  ["why web", "why", {}, ["web"]],
  ["why service web", "why", {}, ["service", "web"]],
  ["service why web", "why", {}, ["service", "web"]],
  ["task why cpus:2 --role a", "why task", { role: "a" }, ["cpus:2"]],
])("'%s' runs '%s'", (typed, name, values = {}, words = undefined) => {
  expect(parse(typed)).toMatchObject({
    value: { command: { name }, values, operands: words ? { words } : {} },
  });
});

test.each([
  ["up", "rimrock start"],
  ["up web", "--service NAME"],
  ["pull", "rimrock apply -f compose.yaml --pull"],
  ["compose up -d", "rimrock apply -f compose.yaml"],
  ["stop shop", "rimrock service stop NAME"],
  ["run --rm web ls", "rimrock service run SERVICE"],
  ["rollout undo deployment/web", "rimrock service rollback"],
  ["deploy -f web.yaml", 'Did you mean "service deploy"?'],
  ["service validate web.yaml", "rimrock apply -f FILE --dry-run"],
  ["service edit web", "rimrock service show SERVICE --definition"],
  ["service set-env web A=1", "edit its file"],
  ["fleet add cloud", "rimrock fleet serve FILE"],
  ["job add -f a.yaml", "rimrock apply -f FILE"],
  ["files put web a", "rimrock cp FILE TASK:PATH"],
  ["logs web --previous", "rimrock service logs SERVICE --failed"],
  ["run --time 1h -- a", "rimrock run --limit TIME"],
  ["run --cron @daily -- a", "rimrock job create --schedule"],
  ["secret remove key --dry-run", "does not support --dry-run. Nothing was changed."],
  ["service deploy a --dry-run=client", "--dry-run takes no value"],
])("'%s' does nothing, and says: %s", async (typed, advice) => {
  const cli = new FakeCli();
  expect(await cli.run(...typed.split(" "))).toBe(2);
  expect(cli.err).toContain(advice);
  for (const [, suggested = ""] of cli.err.matchAll(/"rimrock ([^"]+)"/g)) {
    const command = commands.findLast(({ name }) => `${suggested} `.startsWith(`${name} `));
    const flags = suggested.match(/(?<= --)[a-z-]+/g) ?? [];
    expect(command, suggested).toBeDefined();
    expect(["help", "dry-run", ...Object.keys(command?.flags ?? {})]).toEqual(
      expect.arrayContaining(flags),
    );
  }
});
