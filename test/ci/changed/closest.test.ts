import { expect, test } from "vitest";
import { closestTests } from "./closest.ts";

// Not written out, because the layout test would take these for this file's own imports.
const uses = (path, kind = "") => `import ${kind}{ it } from ${JSON.stringify(path)};\n`;
const modules = new Map(
  Object.entries({
    "worker/canary.ts": "promoteCanary()",
    "worker/store.ts": uses("./schema.sql"),
    "test/cluster.ts": uses("../worker/canary.ts") + uses("../worker/store.ts"),
    "test/a/far.test.ts": uses("../cluster.ts"),
    "test/a/words.test.ts": `${uses("../cluster.ts")} promotes a canary`,
    "test/b/direct.test.ts": uses("../../worker/store.ts"),
    "test/b/program.test.ts": "",
    "test/b/types.test.ts": uses("../../worker/canary.ts", "type "),
    "test/docs/pages.test.ts": "",
    "test/layout.test.ts": "",
  }),
);
const closest = (changed, commits = []) =>
  closestTests({ modules, commits: commits.map((paths) => new Set(paths)) }, changed)
    .map((path) => /(\w+)\.test/.exec(path)[1])
    .join(" ");

test("tests that share words with a change come first, and imports of types do not count", () => {
  expect(closest(["worker/canary.ts"])).toBe("words far layout");
});

test("a file that is imported as text affects its importers, the most direct first", () => {
  expect(closest(["worker/schema.sql"])).toMatch(/^direct (far words|words far) layout$/);
});

test("a test that was committed with a file is affected without importing it", () => {
  const commits = [["worker/main.ts", "test/b/program.test.ts", "test/b/deleted.test.ts"]];
  expect(closest(["worker/main.ts"], commits)).toBe("program layout");
});

test("a data file affects the tests beside it, and a page the tests of the docs", () => {
  expect(closest(["test/a/cases/one.txt"])).toMatch(/^(far words|words far) layout$/);
  expect(closest(["docs/guides/one.md"])).toBe("pages layout");
});

test("each changed file gets its closest test first, and a deleted test does not run", () => {
  const changed = ["worker/canary.ts", "test/b/types.test.ts", "test/b/deleted.test.ts"];
  expect(closest(changed)).toBe("words types far layout");
});
