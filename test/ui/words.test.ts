/** The web UI's own text uses a newcomer's words. The master's sentences are not checked. */
import { readdirSync, readFileSync } from "node:fs";
import { transformSync } from "esbuild";
import { expect, test } from "vitest";
import { parseAst } from "vitest/node";
import { commands } from "../../agent/cli/commands/index.ts";
import { parseCommandLine } from "../../agent/cli/toolkit/command-line/parse.ts";
import { pages } from "../../worker/ui/shell/pages.ts";
import { wayBack } from "../../worker/ui/text/audit.ts";
import { filterFlags } from "../../worker/ui/text/filters.ts";

const UI = new URL("../../worker/ui/", import.meta.url);
const INTERNAL = /\b(roles?|groups?|principals?|claims?|dues?|holding|marathon|pending)\b/i;
/** Their subject is Mesos' frameworks. */
const MESOS_FILES = /^(pages\/frameworks?\/|text\/declined\.ts)/;
/** By file: a framework's credential has roles, and the heat map groups machines. */
const ALLOWED: Readonly<Record<string, RegExp>> = {
  "pages/tokens/tokens.tsx": /^Roles$/,
  "pages/agents/heat-map.tsx": /group/i,
  "pages/agents/heat-canvas.tsx": /group/i,
  "text/heat.ts": /group/,
};

/** The strings of a syntax tree, without element keys and class names. */
function stringsIn(node: unknown): string[] {
  if (typeof node !== "object" || node === null) return [];
  const { type, key, value } = node as { type?: string; key?: { name?: string }; value?: unknown };
  if (type === "Literal") return typeof value === "string" ? [value] : [];
  if (type === "TemplateElement") return [(value as { raw: string }).raw];
  if (key?.name === "key" || key?.name === "class") return [];
  // A property's name is the label of a fact: `{ Team: … }`.
  return [key?.name ?? [], ...Object.values(node).map(stringsIn)].flat();
}

/** A single lowercase word is a parameter or field, and `GET /roles` is a route. */
function textsOf(source: string, loader: "ts" | "tsx" = "tsx"): string[] {
  const { code } = transformSync(source, { loader });
  return stringsIn(parseAst(code)).filter(
    (it) => /^[A-Z][a-z]| /.test(it) && !/^[A-Z]+ \//.test(it),
  );
}

test("the check finds labels, sentences and templates, but no parameters, routes or comments", () => {
  const source = `/* role */ get("GET /roles", { by: "role" });
    f({ Role: 1 }, <p class="a group">Its claim {\`is \${due} due\`}</p>);`;
  expect(textsOf(source).filter((it) => INTERNAL.test(it))).toEqual(["Role", "Its claim ", " due"]);
});

test("the everyday pages have no internal word", () => {
  const files = readdirSync(UI, { recursive: true, encoding: "utf8" }).filter(
    (file) => /(?<!\.d)\.tsx?$/.test(file) && !MESOS_FILES.test(file),
  );
  const found = files.flatMap((file) =>
    textsOf(readFileSync(new URL(file, UI), "utf8"), file.endsWith("x") ? "tsx" : "ts")
      .filter((text) => INTERNAL.test(text) && !ALLOWED[file]?.test(text))
      .map((text) => `${file}: ${text}`),
  );
  expect(found).toEqual([]);
});

test("the sidebar has at most 12 entries, with the five words, and leads to every page", () => {
  const entries = pages.filter(({ parent }) => !parent);
  const titles = entries.map(({ title }) => title);
  expect(titles.length).toBeLessThanOrEqual(12);
  expect(titles).toEqual(expect.arrayContaining(["Services", "Jobs", "Runs", "Machines", "Teams"]));
  expect(titles.join()).not.toMatch(/agent|framework|fleet|maintenance/i);
  for (const { path, parent = path } of pages)
    expect(entries.map((it) => it.path)).toContain(parent);
});

test("the commands that pages print say team, project and user, and the CLI accepts them", () => {
  const lists = [
    "task list",
    "agent list",
    "framework list",
    "job list",
    "history tasks",
    "events",
  ];
  const lines = [
    ...lists.map((list) => [...list.split(" "), ...filterFlags({ role: ["a"] })]),
    ["service", "list", ...filterFlags({ role: ["a"], group: ["/b"] })],
    ["history", "audit", ...filterFlags({ principal: ["c"] })],
    ...["weight", "priority", "preemption notice"].map(
      (field) => wayBack({ subject: "role a", field }, [], []) ?? [],
    ),
  ];
  for (const words of lines) {
    expect(words.join(" ")).not.toMatch(INTERNAL);
    expect(parseCommandLine(words, commands, {}).error?.message, words.join(" ")).toBeUndefined();
  }
});
