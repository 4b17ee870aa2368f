/**
 * The commands of docs/tutorial.md, with other ports and another home directory. Each `text` block
 * has lines that the commands before it print, in that order; "…" stands for any text.
 */
import { cpSync, readdirSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { requirement } from "../../support/require.ts";
import {
  endEverything,
  freePort,
  newFolder,
  ROOT,
  startProcess,
  succeed,
  textOf,
  until,
} from "../harness.ts";
import { blocksOf, codeBlocks, patternOf } from "../page.ts";

const PAGE = "docs/tutorial.md";
const FILES = "docs/examples/tutorial";
const [redis, curl, python] = [requirement("redis"), requirement("curl"), requirement("python")];

const AWAIT_FORWARD = "until grep -qs Forwarding forward.log; do kill -0 $!; sleep 0.1; done";

afterAll(endEverything);

interface Step {
  readonly commands: string;
  readonly shown: string[];
}

function stepsOfPage(): Step[] {
  const steps: Step[] = [];
  for (const { language, text } of codeBlocks(PAGE)) {
    if (language === "sh") steps.push({ commands: text, shown: [] });
    if (language === "text") steps.at(-1)?.shown.push(...text.trim().split("\n"));
  }
  return steps;
}

/** Repeats the command until its output has these lines. */
function repeated(command: string, lines: readonly string[]): string {
  const checks = lines.map((line) => `grep -q '^${line.replaceAll("…", ".*")}' last`);
  return `until ${command} >last; ${checks.join(" && ")}; do sleep 0.5; done; cat last`;
}

test("the tutorial quotes its files as they are", () => {
  const files = readdirSync(join(ROOT, FILES))
    .filter((name) => name.endsWith(".yaml"))
    .map((name) => readFileSync(join(ROOT, FILES, name), "utf8"));
  for (const quoted of blocksOf(PAGE, "yaml")) expect(files.join("")).toContain(quoted);
});

test.skipIf(redis.missing || curl.missing || python.missing)(
  redis.title(curl.title(python.title("the tutorial's commands print what it shows"))),
  async () => {
    const ports = new Map<string, number>();
    for (const shown of ["5050", "5080", "6400"]) ports.set(shown, await freePort());
    const withPorts = (text: string): string =>
      text.replace(/\b\d{4}\b/g, (shown) => String(ports.get(shown) ?? shown));
    const [home, clone] = [newFolder(), newFolder()];
    symlinkSync(join(ROOT, "agent"), join(clone, "agent"));
    cpSync(join(ROOT, FILES), join(clone, FILES), { recursive: true });
    const env = {
      HOME: home,
      // What a user other than root gets by default.
      RIMROCK_AGENT_CONTAINERIZER: "process",
      RIMROCK_AGENT_NO_SWITCH_USER: "true",
      npm_config_update_notifier: "false",
    };

    const [install, start, ...rest] = stepsOfPage();
    expect(install?.commands).toBe("npm ci\nsudo apt-get install redis-server\n");
    const cluster = startProcess("bash", ["-c", withPorts(start?.commands ?? "")], { env });
    await until(() => textOf(cluster).includes("Ctrl-C"), {
      what: () => `the cluster is up:\n${textOf(cluster)}`,
      unless: () => cluster.child.exitCode !== null,
    });

    // Of the two ways to add an agent, this leaves out the one that needs a second machine.
    const steps = rest.filter(({ commands }) => !commands.endsWith('--join "$token"\n'));
    expect(steps).toHaveLength(rest.length - 1);
    const script = steps.map(({ commands, shown }) =>
      withPorts(commands)
        .replace(/^(.*?) +# repeat .*/m, (_, command) => repeated(command, shown))
        .replace(/ +# fails$/m, " && exit 99 || test $? = 1")
        // A reader waits for its first line.
        .replace(/^(rimrock port-forward .*) &$/m, `$1 > forward.log &\n${AWAIT_FORWARD}`)
        .replace(/^REDISCLI_AUTH=.*/m, 'test "$($&)" = 2'),
    );
    const prelude = "set -eo pipefail; shopt -s expand_aliases; exec 2>&1\n";
    const session = startProcess("bash", ["-c", prelude + script.join("echo @@@\n")], {
      cwd: clone,
      env,
    });
    await until(() => session.child.exitCode !== null, {
      what: () => `the commands have ended:\n${textOf(session)}`,
      withinMs: 400_000,
    });
    const printed = textOf(await succeed(session)).split("@@@\n");
    for (const [index, { commands, shown }] of steps.entries())
      expect(printed[index], commands).toMatch(patternOf(shown));
    expect(readFileSync(join(home, "rimrock-tutorial/backup.rdb"), "latin1")).toMatch(
      /^REDIS.*visits/s,
    );
  },
  480_000,
);
