/** Which backups an agent counts as good, and which it deletes. */
import { expect, test } from "vitest";
import { checkedHistory, expiredBy, suspicionOf } from "../../../agent/host/backups/history.ts";
import { collapseOf, Sizes } from "../../../agent/host/backups/sizes.ts";

function sizesOf(files) {
  const sizes = new Sizes(["a", "b"]);
  for (const [path, bytes] of Object.entries(files)) sizes.add(path[0], path.slice(2), bytes);
  return sizes;
}
const measure = async ({ size }) => sizesOf({ "a/rows": size });

/** Returns the sizes of the backups that remain; those of suspect ones are negative. */
async function after(keep, ...steps) {
  let history = [];
  for (const step of steps) {
    const next = { tag: "first", startedEmpty: [], ...(step.size ? step : { size: step }) };
    const candidate = { ...next, sizes: await measure(next) };
    const suspect = next.accepted ? undefined : await suspicionOf(history, candidate, measure);
    const made = { ...next, bytes: next.size, suspect };
    const expired = expiredBy(made, history, keep);
    history = [...history, made].filter((it) => !expired.includes(it));
  }
  return history.map(({ size, suspect }) => (suspect ? -size : size));
}

test.each([
  ["a small volume", { "b/x": 900 }, { "b/x": 20 }, "volume 'b'"],
  ["a small dump", { "a/x.sql.gz": 900 }, { "a/x.sql.gz": 20 }, "a/x.sql.gz"],
  ["a missing dump", { "a/x.sql": 900 }, {}, "a/x.sql"],
  ["a dump of any name", { "a/x": 9_000 }, { "a/x": 20 }, "a/x"],
  ["a dated dump", { "a/2026-01-01.sql": 900 }, { "a/2026-01-02.sql": 20 }, "a/*.sql"],
  ["a dump in a subdirectory", { "a/x/y/z.sql.gz": 9_000 }, { "a/x/y/z.sql.gz": 20 }, "z.sql.gz"],
  [
    "the newest of several dumps",
    { "a/2026-01-01.sql": 900 },
    { "a/2026-01-02.sql": 20, "a/2026-01-01.sql": 900 },
    "a/*.sql",
  ],
  ["one of two renamed dumps", { "a/x1.sql": 900, "a/y1.sql": 900 }, { "a/x2.sql": 900 }, "y1.sql"],
])("the collapse of %s is found beside a large file", (_, before, now, text) => {
  const large = { "a/large": 1e9 };
  expect(collapseOf(sizesOf({ ...large, ...before }), sizesOf({ ...large, ...now }))).toContain(
    text,
  );
});

test("a renamed volume is compared with its former self, if only one has gone", () => {
  const withC = (names, bytes) => {
    const sizes = new Sizes(names);
    sizes.add("c", "x", bytes);
    return collapseOf(sizesOf({ "b/x": 900 }), sizes);
  };
  expect(withC(["a", "c"], 20)).toContain("volume 'c' shrank from 900 B");
  expect([withC(["a", "c"], 900), withC(["c"], 20)]).toEqual([undefined, undefined]);
});

test("truncated logs, deleted uploads and the next day's dump are not a collapse", () => {
  const before = { "a/x.db-wal": 1e6, "a/x.log": 1e6, "a/photo": 1e6, "b/20260101.sql": 900 };
  const now = { "a/x.db-wal": 0, "a/x.log": 0, "b/20260102.sql": 800 };
  expect(
    collapseOf(sizesOf({ "a/x.db": 1e7, ...before }), sizesOf({ "a/x.db": 1e7, ...now })),
  ).toBeUndefined();
});

test.each([
  [{ "a/31.01.2026.sql": 900 }, { "a/01.02.2026.sql": 900 }],
  [
    { "a/x-Mon.sql": 900, "a/y-Mon.sql": 9_000 },
    { "a/y-Tue.sql": 9_000, "a/x-Tue.sql": 900 },
  ],
  [{ "a/20260101.db": 9_000 }, { "a/20260101.db": 9_000, "a/20260102.db": 20 }],
  [{ "a/users/ann/upload.sql": 9_000 }, {}],
])("%j may become %j", (before, now) => {
  const large = { "a/large": 1e9 };
  expect(
    collapseOf(sizesOf({ ...large, ...before }), sizesOf({ ...large, ...now })),
  ).toBeUndefined();
});

test("repeated collapses delete nothing, and expire after the data has returned", async () => {
  expect(await after(2, 900, 901, 20, 21, 22)).toEqual([900, 901, -20, -21, -22]);
  expect(await after(2, 900, 901, 20, 902)).toEqual([901, -20, 902]);
  expect(await after(2, 900, 901, 20, 902, 903)).toEqual([902, 903]);
});

test("data that drains away in steps holds retention", async () => {
  expect(await after(2, 900, 600, 400, 300)).toEqual([900, 600, -400, -300]);
});

test("manual backups displace only each other, and an accepted shrink stays accepted", async () => {
  const manual = (size, more) => ({ size, manual: true, ...more });
  expect(await after(2, 900, 901, manual(902), manual(903), manual(904))).toEqual([
    900, 901, 903, 904,
  ]);
  const accepted = manual(20, { accepted: true });
  expect(await after(1, 900, accepted, manual(21), manual(22), 23, manual(24))).toEqual([23, 24]);
});

test("an empty replacement is suspect at any size, unlike a restored copy", async () => {
  const empty = { size: 999, tag: "second", startedEmpty: ["a"] };
  expect(await after(1, 900, empty, empty, { size: 901, tag: "third" })).toEqual([
    900, -999, -999, 901,
  ]);
});

test("collapsed backups of an earlier release are recognized", async () => {
  const history = await checkedHistory(
    [900, 20, 20].map((size) => ({ size })),
    measure,
    "backup",
  );
  expect(history.map(({ bytes, suspect }) => [bytes, !suspect])).toEqual([
    [900, true],
    [20, false],
    [20, false],
  ]);
});

test("a damaged backup of an earlier release does not keep the others from being listed", async () => {
  const backups = [{ size: 900 }, {}, { size: 901 }];
  const read = (it) => (it.size ? measure(it) : Promise.reject(new Error("a tree is missing")));
  expect((await checkedHistory(backups, read, "list")).map(({ suspect }) => suspect)).toEqual([
    undefined,
    expect.stringContaining("a tree is missing"),
    undefined,
  ]);
  await expect(checkedHistory(backups, read, "backup")).rejects.toThrow("a tree is missing");
});
