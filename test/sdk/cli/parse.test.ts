import { describe, expect, test } from "vitest";
import { commands } from "../../../agent/cli/commands/index.ts";
import { type Command, defineCommand } from "../../../agent/cli/toolkit/command.ts";
import { helpOf, helpOfAll } from "../../../agent/cli/toolkit/command-line/help.ts";
import { DEFAULT_MASTER, parseCommandLine } from "../../../agent/cli/toolkit/command-line/parse.ts";
import { spellingsOf } from "../../../agent/options/arguments.ts";
import { nearest } from "../../../worker/std/nearest.ts";

const sample = defineCommand({
  name: "sample",
  summary: "Sample",
  flags: {
    cpus: { kind: "number", placeholder: "N", help: "cpus", minimum: 0.01, fallback: 1 },
    count: { kind: "integer", placeholder: "N", help: "count", minimum: 1, maximum: 9 },
    label: { kind: "texts", placeholder: "K=V", help: "label" },
    colour: { kind: "text", placeholder: "C", help: "colour", choices: ["red", "green"] },
    quiet: { kind: "switch", help: "quiet" },
    mem: { kind: "size", placeholder: "SIZE", help: "mem", minimum: 1, fallback: 1_536 },
    wait: { kind: "duration", placeholder: "TIME", help: "wait", minimum: 0 },
    every: { kind: "duration", placeholder: "TIME", help: "every", minimum: 1, fallback: 90_000 },
  },
  operands: { kind: "argv", placeholder: "COMMAND" },
  examples: [],
  run: async () => 0,
});
const plain = (name: string): Command =>
  defineCommand({
    name,
    summary: name,
    flags: {},
    operands: { kind: "none" },
    examples: [],
    run: async () => 0,
  });
const table = [sample, plain("agent list"), plain("agent"), plain("task list"), plain("version")];

const parse = (line: string, environment = {}) =>
  parseCommandLine(line === "" ? [] : line.split(" "), table, environment);

function parsed(line: string, environment = {}) {
  const result = parse(line, environment);
  if (!result.ok) throw new Error(result.error.message);
  if (result.value.kind !== "RUN") throw new Error("help");
  return result.value;
}

test.each([
  ["sample -- x", { cpus: 1, count: undefined, label: [], colour: undefined, quiet: false }],
  ["sample --cpus 0.5 --count 3 -- x", { cpus: 0.5, count: 3 }],
  ["sample --cpus=0.5 --quiet -- x", { cpus: 0.5, quiet: true }],
  ["sample --label a=1 --label b=2 -- x", { label: ["a=1", "b=2"] }],
  ["sample --label=a=1 -- x", { label: ["a=1"] }],
  ["sample x --colour red", { colour: "red" }],
  ["sample --mem 1GB --wait 2h -- x", { mem: 1_024, wait: 7_200_000, every: 90_000 }],
  ["sample --mem 64 --wait 1.5 --every 15secs -- x", { mem: 64, wait: 1_500, every: 15_000 }],
])("'%s' has the values of its flags", (line, values) => {
  expect(parsed(line).values).toMatchObject(values);
});

test.each([
  ["sample -- ls -l --json", ["ls", "-l", "--json"], true],
  ["sample -- a -- b", ["a", "--", "b"], true],
  ["sample one", ["one"], false],
])("'%s' runs what stands after --, untouched", (line, words, afterDashes) => {
  const { operands, json } = parsed(line);
  expect(operands).toEqual({ words, afterDashes });
  expect(json).toBe(false);
});

test.each([
  ["version", {}, { url: DEFAULT_MASTER, source: "default" }],
  ["version", { RIMROCK_MASTER: "http://e:1" }, { url: "http://e:1", source: "environment" }],
  ["version", { RIMROCK_MASTER: "" }, { url: DEFAULT_MASTER, source: "default" }],
  [
    "version --master http://f:1",
    { RIMROCK_MASTER: "http://e:1" },
    { url: "http://f:1", source: "flag" },
  ],
  ["--master https://f/c/blue version", {}, { url: "https://f/c/blue", source: "flag" }],
  ["version --master f:1", {}, { url: "http://f:1", source: "flag" }],
])("'%s' with %o talks to the right master", (line, environment, master) => {
  expect(parsed(line, environment).master).toEqual(master);
});

test("global flags stand before or after the command, and the longest name of a command wins", () => {
  expect(parsed("--json agent list")).toMatchObject({
    json: true,
    command: { name: "agent list" },
  });
  expect(parsed("agent list --json")).toMatchObject({
    json: true,
    command: { name: "agent list" },
  });
  expect(parsed("agent").command.name).toBe("agent");
});

test.each([
  ["", ""],
  ["--help", ""],
  ["-h", ""],
  ["task --help", "task"],
  ["sample --help", "sample"],
  ["agent list -h", "agent list"],
])("'%s' asks for help", (line, topic) => {
  expect(parse(line)).toEqual({ ok: true, value: { kind: "HELP", topic } });
});

test.each(["--version", "-v", "-V", "--master m:1 --version"])(
  "'%s' asks for the version",
  (line) => {
    expect(parse(line)).toEqual({ ok: true, value: { kind: "VERSION" } });
  },
);

test("behind a command -v is that command's own", () => {
  expect(parse("version -v")).toMatchObject({ ok: false });
  const words = ["run", "-v", "/a:/b", "-e", "A=1", "-u", "web", "--", "x", "-v"];
  expect(parseCommandLine(words, commands, {})).toMatchObject({
    value: { values: { volume: ["/a:/b"], env: ["A=1"], user: "web" } },
  });
});

describe("a wrong command line gets a correction", () => {
  test.each([
    ["sampel", 'unknown command "sampel". Did you mean "sample"?'],
    ["tasks", 'unknown command "tasks". Did you mean "task"?'],
    ["agnet list", 'unknown command "agnet". Did you mean "agent list"?'],
    ["task", '"task" needs a subcommand: list'],
    ["task lost", 'unknown command "task lost". Did you mean "task list"?'],
    ["task frobnicate", 'unknown command "task frobnicate". Subcommands: list'],
    ["frobnicate", 'unknown command "frobnicate".'],
    ["sample --cpu 1 -- x", "unknown flag --cpu. Did you mean --cpus?"],
    ["sample --zzzzzz -- x", "unknown flag --zzzzzz. See --help."],
    ["sample -x -- x", "unknown flag -x. See --help."],
    ["sample --cpus", "--cpus needs a value: --cpus N"],
    ["sample --cpus --quiet -- x", "--cpus needs a value: --cpus N"],
    ["sample --cpus many -- x", '--cpus must be a number of at least 0.01, not "many"'],
    ["sample --cpus= -- x", '--cpus must be a number of at least 0.01, not ""'],
    ["sample --cpus 0 -- x", '--cpus must be a number of at least 0.01, not "0"'],
    ["sample --cpus Infinity -- x", '--cpus must be a number of at least 0.01, not "Infinity"'],
    [
      "sample --count 1.5 -- x",
      '--count must be a whole number of at least 1 and at most 9, not "1.5"',
    ],
    [
      "sample --count 10 -- x",
      '--count must be a whole number of at least 1 and at most 9, not "10"',
    ],
    ["sample --cpus 1 --cpus 2 -- x", "--cpus may be given only once"],
    [
      "sample --mem lots -- x",
      "--mem must be a number of MB, or a number with its unit (B, KB, MB, GB or TB), " +
        'like 512MB or 1.5GB, not "lots"',
    ],
    ["sample --mem 1KB -- x", '--mem must be at least 1MB, not "1KB"'],
    [
      "sample --every soon -- x",
      "--every must be a number of seconds, or a number with its unit (ms, s, m, h, d or w), " +
        'like 90s, 5m or 1h30m, not "soon"',
    ],
    ["sample --wait -5s -- x", '--wait must be a duration of at least 0secs, not "-5s"'],
    ["sample --quiet=yes -- x", "--quiet takes no value"],
    [
      "sample --colour rde -- x",
      '--colour must be one of red, green, not "rde" (did you mean "red"?)',
    ],
    ["sample echo hi", "put -- before the command: rimrock sample [flags] -- echo hi"],
    [
      "sample x -- y",
      'unexpected argument "x" before --. Put flags first, then -- and the command.',
    ],
    ["sample", "missing the command to run. Usage: rimrock sample [flags] -- COMMAND"],
    ["sample --", "missing the command to run. Usage: rimrock sample [flags] -- COMMAND"],
    ["version now", 'unexpected argument "now": "rimrock version" takes no arguments'],
    ["version -- now", '"rimrock version" takes no arguments after --'],
    ["version --master http://", `--master must be a URL such as ${DEFAULT_MASTER}, not "http://"`],
  ])("'%s'", (line, message) => {
    expect(parse(line)).toMatchObject({ ok: false, error: { message } });
  });
});

test.each([
  ["strat", ["start", "task"], "start"],
  ["HELP", ["help"], "help"],
  ["x", ["y", "help"], undefined],
  ["completely-different", ["help", "start"], undefined],
])("nearest to '%s' in %o is %s", (word, known, expected) => {
  expect(nearest(word, known)).toBe(expected);
});

test("help shows what holds without a flag as it would be typed", () => {
  const help = helpOf(sample);
  expect(help).toContain("mem (default 1536MB)");
  expect(help).toContain("every (default 90secs)");
});

describe("the real table", () => {
  test("names every command once", () => {
    const names = commands.map(({ name }) => name);
    expect(new Set(names).size).toBe(names.length);
    expect(names).toEqual(expect.arrayContaining(["start", "run", "demo", "version", "help"]));
  });

  test.each(commands.map((command) => [command.name, command] as const))(
    "%s has examples that parse, a help that shows every flag, and no flag of the globals' names",
    (name, command) => {
      expect(command.examples.length).toBeGreaterThan(0);
      for (const example of command.examples) {
        expect(example.startsWith(`rimrock ${name}`), example).toBe(true);
        // Quoted arguments stand for one word here.
        const words = (example.match(/'[^']*'|\S+/g) ?? []).slice(1);
        expect(parseCommandLine(words, commands, {}), example).toMatchObject({ ok: true });
      }
      const help = helpOf(command);
      for (const [flag, spec] of Object.entries(command.flags))
        expect(help).toContain(`--${spellingsOf(flag, spec)[0]}`);
      expect(Object.keys(command.flags)).not.toEqual(
        expect.arrayContaining([expect.stringMatching(/^(master|json|help)$/)]),
      );
      expect(helpOfAll(commands).replaceAll(/\n +/g, " ")).toContain(command.summary);
    },
  );
});
