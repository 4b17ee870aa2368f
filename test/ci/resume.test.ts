/** What `--resume` repeats, in a made-up checkout. */
import { readdirSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { endEverything, newFolder } from "../e2e/harness.ts";
import { Records } from "./records.ts";
import { planStages } from "./stages.ts";
import { CHEAP_CHECKS, SECOND_TIER } from "./tiers.ts";

afterEach(endEverything);

const [A, B, C] = ["a", "b", "c"].map((name) => `test/x/${name}.slow.test.ts`);
const FAST = "test/x/fast.test.ts";
const FILES = {
  [A]: 'load("./helper.ts"); load("./program.ts"); load("./shared.ts");',
  [B]: 'start(join(HERE, "program.ts")); glob("./cases/*.ts");\n// Unlike "./helper.ts".',
  [C]: 'read("docs/guide.md"); start("test/support/run.mjs", "tool");',
  [FAST]: "",
  "test/x/helper.ts": 'load("../deep.ts"); list("test/x/b.slow.test.ts");',
  "test/x/program.ts": "",
  "test/x/cases/one.ts": "",
  "test/x/shared.ts": "",
  "test/x/unnamed.ts": 'load("./shared.ts");',
  "test/deep.ts": "",
  "test/tool/main.ts": "",
  "worker/index.ts": "",
};

function newCi(selection = {}) {
  const [folder, checkout] = [newFolder(), new Map(Object.entries(FILES))];
  const names = ["deployment", "installation", "ordinaryUser", "allCases", "installerNode"];
  const setting = Object.fromEntries(names.map((name) => [name, { name }]));
  const plan = ({ resume = true, part = undefined } = {}) =>
    planStages(
      { firstTier: [FAST, A, B], secondTier: [C], onInstallerNode: [], ...selection },
      { ...setting, resume, part, records: new Records(folder, () => checkout) },
    );
  return { folder, checkout, plan };
}

const filesOf = (stages) => stages.flatMap(({ files = [] }) => files);

function finish(stages, failed = []) {
  const passed = new Set(filesOf(stages).filter((file) => !failed.includes(file)));
  for (const stage of stages) {
    stage.onStart?.();
    stage.onEnd?.(passed);
  }
}

test.each([
  ["a test", B, [B]],
  ["a fast test", FAST, []],
  ["an indirect import", "test/deep.ts", [A]],
  ["a module that one test imports and another starts", "test/x/program.ts", [A, B]],
  ["a new file that a pattern matches", "test/x/cases/two.ts", [B]],
  ["a command", "test/tool/main.ts", [C]],
  ["the manual", "docs/other.md", [C]],
  ["the durations", "test/ci/durations.json", []],
  ["a module that nothing names", "test/x/unnamed.ts", [A, B, C]],
  ["an import of that module", "test/x/shared.ts", [A, B, C]],
  ["the product", "worker/index.ts", [A, B, C]],
  ["a schema in the docs", "docs/schemas/job.json", [A, B, C]],
  ["a fixture", "test/x/data.json", [A, B, C]],
  ["the script of CI", ".ci/run", [A, B, C]],
])("a change of %s repeats npm test and the files that depend on it", (_, path, repeated) => {
  const { checkout, plan } = newCi();
  finish(plan());
  expect(filesOf(plan())).toEqual([]);
  checkout.set(path, `${checkout.get(path)}\nchanged`);
  expect(filesOf(plan())).toEqual([FAST, ...repeated]);
});

test("a plain run uses no record, and its failures overrule earlier passes", () => {
  const { plan } = newCi();
  finish(plan());
  const plain = plan({ resume: false });
  expect(filesOf(plain)).toEqual([FAST, A, B, C]);
  finish(plain, [FAST, B]);
  expect(filesOf(plan())).toEqual([FAST, B]);
});

test("an interrupted stage keeps no earlier pass, because its files may have failed since", () => {
  const { plan } = newCi();
  finish(plan());
  plan({ resume: false }).at(-1).onStart();
  expect(filesOf(plan())).toEqual([C]);
});

test("a file whose inputs are edited during the run is recorded for neither version", () => {
  const { checkout, plan } = newCi();
  const stages = plan();
  checkout.set("test/deep.ts", "changed");
  finish(stages);
  expect(filesOf(plan())).toEqual([FAST, A]);
  checkout.set("test/deep.ts", "");
  expect(filesOf(plan())).toEqual([FAST, A]);
});

test.each([
  ["installerNode", { onInstallerNode: [A] }],
  ["allCases", { secondTier: [A] }],
])("a pass in the first tier does not count for the runtime %s", (name, selection) => {
  const { plan } = newCi(selection);
  finish(plan().slice(0, -1));
  expect(plan().at(-1)).toMatchObject({ files: [A], runtime: { name } });
  finish(plan());
  expect(filesOf(plan())).toEqual([]);
});

test("an interrupted second tier continues with the files of its unfinished parts", () => {
  const secondTier = [...SECOND_TIER.keys()];
  const { plan } = newCi({ firstTier: [], secondTier });
  const [first, ...rest] = plan().filter(({ files }) => files);
  expect(rest.length).toBeGreaterThan(1);
  expect(filesOf([first, ...rest]).sort()).toEqual(secondTier.sort());
  finish([first]);
  expect(filesOf(plan()).sort()).toEqual(filesOf(rest).sort());
});

test("old records expire, and other files in their folder stay", () => {
  const { folder, plan } = newCi();
  finish(plan());
  writeFileSync(join(folder, "notes"), "");
  for (const name of readdirSync(folder)) utimesSync(join(folder, name), 0, 0);
  expect(filesOf(plan())).toEqual([FAST, A, B, C]);
  expect(readdirSync(folder)).toEqual(["notes"]);
});

test("the cheap checks come first", () => {
  const { plan } = newCi({ firstTier: [FAST, A, ...CHEAP_CHECKS] });
  expect(plan()[0]).toMatchObject({ files: CHEAP_CHECKS, failsFast: true });
});

test("the parts cover the second tier once, whichever of them this machine has passed", () => {
  const secondTier = [...SECOND_TIER.keys()];
  const { checkout, plan } = newCi({ secondTier, onInstallerNode: [A] });
  for (const file of secondTier) checkout.set(file, "");
  const { length } = plan().filter(({ name }) => name.startsWith("second tier"));
  const files = Array.from({ length }, (_, at) => {
    const stages = plan({ part: at + 1 });
    finish(stages);
    return filesOf(stages);
  });
  expect(files.flat().sort()).toEqual([...secondTier, A].sort());
  expect(plan({ part: 1 })).toEqual([]);
  expect(() => plan({ part: length + 1 })).toThrow(`parts 1 to ${length}`);
});
