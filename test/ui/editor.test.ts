import { describe, expect, test } from "vitest";
import job from "../../docs/schemas/job.json";
import service from "../../docs/schemas/service.json";
import { parseJob } from "../../worker/frameworks/jobs/model/definition.ts";
import { valid } from "../../worker/frameworks/route.ts";
import { changeFile } from "../../worker/frameworks/services/model/changes.ts";
import { yamlOf } from "../../worker/sdk/write-yaml.ts";
import { fieldUnder, suggestionsAt } from "../../worker/ui/text/definition/completion.ts";
import { formatOf, jsonOfFile } from "../../worker/ui/text/definition/format.ts";
import { rejectedPlaces, syntaxProblem } from "../../worker/ui/text/definition/problems.ts";
import { SAMPLES } from "../frameworks/model/samples.ts";
import { fc } from "../support/search.ts";

/** `|` is the cursor. */
const suggest = (file: string, schema = service) =>
  suggestionsAt(schema, file.replace("|", ""), file.indexOf("|"));
const labels = (file: string, schema = service) =>
  suggest(file, schema).suggestions.map(({ label }) => label);

describe("completion", () => {
  test.each([
    ["|", "image", "containers"],
    ["name: a\nin|\ncpus: 1", "instances", "cpus"],
    ["name: a\nur|", "user", "uris"],
    ["healthChecks:\n  - path: /\n    |\ncpus: 1", "intervalSeconds", "path"],
    ["healthChecks:\n- |", "path", "cpus"],
    ["healthChecks: [{path: /, |}]", "protocol", "path"],
    ["healthChecks:\n  - protocol: |\ncpus: 1", "HTTP", "path"],
    ["rimrock:\n  rollBack: |", "false", "canaries"],
    ["networks:\n  - mode: container/b|", "container/bridge", "name"],
    ["volumes:\n  - secret: a\n    |", "path", "size"],
    ["env:\n  A:\n    |", "secret", "image"],
    ["containers: []\n|", "scaling", "instances"],
    ["id: g\napps:\n  - |", "cmd", "apps"],
    ["- name: a\n- name: b\n  |", "image", "name"],
    ["cpus: 1\n---\nname: b\n|", "cpus", "name"],
    ['{"rimrock": {"keep": 1, "|"}}', "canaries", "keep"],
    ['{\n  "id": "a",\n  "|\n}', "cpus", "id"],
  ])("%j offers %s, and not %s", (file, offered, left) => {
    expect(labels(file)).toContain(offered);
    expect(labels(file)).not.toContain(left);
  });

  test.each(["# no|", "cmd: echo |", "labels:\n  |", "constructor:\n  |", "cmd: >\n  |"])(
    "%j offers nothing",
    (file) => expect(labels(file)).toEqual([]),
  );

  test.each([
    ["cp|", "cpus", "cpus: "],
    ["c|pu: 1", "cpus", "cpus: 1"],
    ["{cp|}", "cpus", '{"cpus": }'],
    ['{"cp|": 1}', "cpus", '{"cpus": 1}'],
    ['{"cp|\n}', "cpus", '{"cpus": \n}'],
    ['{"kind": |}', "service", '{"kind": "service"}'],
  ])("%j and %s become %j", (file, label, expected) => {
    const { from, to, suggestions } = suggest(file);
    const { text } = suggestions.find((each) => each.label === label);
    const plain = file.replace("|", "");
    expect(plain.slice(0, from) + text + plain.slice(to)).toBe(expected);
  });

  test("a key has its description, also when it is already written", () => {
    const { field } = suggest("schedule:\n  |", job).suggestions.find((it) => it.label === "zone");
    expect(field.description).toMatch(/zone/);
    expect(fieldUnder(job, "schedule:\n  zone: UTC", 13)).toEqual({ from: 12, to: 16, field });
    expect(fieldUnder(job, "name: cpus", 7)).toBeUndefined();
  });
});

const placeOf = (file: string, { from, to }) =>
  `${file.slice(0, from).split("\n").length} ${file.slice(from, to)}`;

test.each([
  ["a: 1\nb: 2\na: 3", "3 a", /unique/],
  ["a: 1\nb: [\n\n", "2 [", /end with a \]/],
  ["a: 1\nb: !x c", "2 !x", /tag/],
  ['{\n"a": 1\n"b": 2}', '3 "', /Expected ','/],
  ['{\n"a": 1,\n"b": x}', "3 x", /^Unexpected token 'x'$/],
  ['{\n"a": 1,\n "a": 2\n}', '3 "a": 2', /repeats the key "a" of line 2/],
  ['{\n"a":\n', "2 :", /end/],
])("the syntax error of %j is at %s", (file, place, message) => {
  const problem = syntaxProblem(file, formatOf(file));
  expect(placeOf(file, problem)).toBe(place);
  expect(problem.message).toMatch(message);
});

describe("the cluster's errors", () => {
  const tree = { spec: () => undefined, group: () => undefined, children: () => [] };
  const placesOf = async (file: string, read: (document) => unknown) => {
    const error = await jsonOfFile(file)
      .then((json) => read(JSON.parse(json)))
      .catch(({ message }) => message);
    return rejectedPlaces(file, error).map((problem) => placeOf(file, problem));
  };

  test.each([
    ["name: a\ncmd: b\ncpus: many\nmem: lots", ["3 cpus: many", "4 mem: lots"]],
    ["name: a\ncmd: b\nImage: c\nmy key: d", ["3 Image: c", "4 my key: d"]],
    ["name: a\ncmd: b\nhealthChecks:\n- path: /\n- protocol: X", ["5 protocol: X"]],
    ["name: a\ncmd: b\nlabels:\n  a: b\n  a.b: [c]", ["5 a.b"]],
    ["name: a\ncmd: b\nfetch:\n- extract: true", ["4 extract"]],
    ["# A comment\nname: a", ["2 name"]],
    ["name: a\ncmd: b\n---\n---\nname: b\ncpus: x", ["6 cpus: x"]],
    ['[{"id": "a", "cmd": "b"},\n{"id": "b", "cpus": "x"}]', ['2 "cpus": "x"']],
    ["id: g\napps:\n- id: a\n  cpus: x", ["4 cpus: x"]],
  ])("about %j are at %j", async (file, places) => {
    const reading = { dialect: "RIMROCK", tree, defaultRole: "*" };
    expect(await placesOf(file, (it) => valid(changeFile(it, reading)))).toEqual(places);
  });

  test("about a job are at that job", async () => {
    const file = "- name: a\n  retries: 1\n- name: b\n  cmd: c\n  retries: x";
    for (const subject of ["The job 'b'", "Definition 2"])
      expect(await placesOf(file, (it) => valid(parseJob(it[1], 0), subject))).toEqual([
        "5 retries: x",
      ]);
  });

  test("keep their later sentences, and have no place unless they are about the file", () => {
    const message = "id: is taken. See: rimrock service list.";
    expect(rejectedPlaces("id: a", `The definition is invalid: ${message}`)).toEqual([
      { from: 0, to: 5, message },
    ]);
    expect(rejectedPlaces("id: a", "Not authorized: id: a.")).toEqual([]);
  });
});

test("a definition opens with its name first, and with short lists on one line", () => {
  expect(yamlOf({ args: [], constraints: [["a", "UNIQUE"]], id: "/a" })).toBe(
    "id: /a\nargs: []\nconstraints:\n  - [a, UNIQUE]\n",
  );
});

test("a definition that opens as YAML reads back unchanged", async () => {
  const check = async (definition: object) => {
    expect(JSON.parse(await jsonOfFile(yamlOf(definition)))).toEqual(definition);
  };
  for (const sample of SAMPLES) await check(sample);
  await check({ env: { A: "1.10", B: "null", C: "", D: "no" }, labels: { "<<": "a", 1: "~" } });
  const text = fc.string({ unit: fc.constantFrom(..." \n\r\t#:-'\"\\|a1\u2028\u0085\ufeff") });
  await fc.assert(
    fc.asyncProperty(text, (it) => check({ cmd: it, env: { [it]: it }, constraints: [[it]] })),
    { numRuns: 50 },
  );
});
