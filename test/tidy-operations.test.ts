/** Commands and pages parse and print. Whatever takes several changes is an SDK operation. */
import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";

function sourcesIn(folder: string, options = { recursive: true }) {
  return readdirSync(folder, options)
    .filter((path) => /\.tsx?$/.test(path))
    .map((path) => ({
      path: `${folder}/${path}`,
      text: readFileSync(`${folder}/${path}`, "utf8"),
    }));
}

/** Like `secrets.set(`: the SDK's methods that do not send GET. */
const CHANGES = sourcesIn("worker/sdk", { recursive: false })
  .flatMap(({ text }) => text.split(/^export class /m).slice(1))
  .flatMap((body) =>
    body
      .split("\n\n")
      .filter((member) => /"(?:POST|PUT|DELETE) /.test(member))
      .map((member) => /^ {2}(?:async )?(\w+)[(<]/m.exec(member)?.[1])
      .map((method) => `${/^\w+/.exec(body)[0].toLowerCase()}.${method}(`),
  );

/** They are programs of their own, which nobody else runs. */
const PROGRAMS = /^agent\/cli\/(?:cluster-check|commands\/demo)\//;
/** Each has two changes, of which a program needs only one. Do not add to this list. */
const EXCEPTIONS = [
  "agent/cli/commands/cluster.ts: isolation.set( clusters.create(",
  "agent/cli/toolkit/access/passwords.ts: tokens.revoke( tokens.importPasswords(",
];

function kindsOfChange(code: string): string[] {
  return [
    ...new Set([
      ...CHANGES.filter((it) => code.includes(it)),
      ...(code.match(/"POST [^"]+"/g) ?? []),
    ]),
  ];
}

test("the search for changes finds the SDK's methods and routes, and no reads", () => {
  const code = 'services.get(id); secrets.set(a); services.deploy(b); send("POST /jobs")';
  expect(kindsOfChange(code)).toEqual(["secrets.set(", "services.deploy(", '"POST /jobs"']);
});

test("no function of a command or a page sends more than one kind of change", () => {
  const offences = [...sourcesIn("agent/cli"), ...sourcesIn("worker/ui")]
    .filter(({ path }) => !PROGRAMS.test(path))
    .flatMap(({ path, text }) =>
      text
        .split(/\n(?=export |async |function |const )/)
        .map(kindsOfChange)
        .flatMap((kinds) => (kinds.length > 1 ? `${path}: ${kinds.join(" ")}` : [])),
    );
  expect(offences.sort()).toEqual(EXCEPTIONS);
});

test("no command mutes the terminal's errors to run another command", () => {
  const muting = sourcesIn("agent/cli").filter(({ text }) =>
    /\berr(?:: \(\) =>|\(\)) \{\}/.test(text),
  );
  expect(muting.map(({ path }) => path)).toEqual([]);
});

test("operations know no terminal, flags or exit codes", () => {
  const offences = ["worker/sdk", "agent/compose", "agent/publish"]
    .flatMap((folder) => sourcesIn(folder))
    .filter(({ text }) =>
      /\bprocess\.(?:stdout|stderr|stdin|argv|exit)|\bCommandContext\b/.test(text),
    );
  expect(offences.map(({ path }) => path)).toEqual([]);
});
