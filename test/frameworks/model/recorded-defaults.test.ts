import { expect, test } from "vitest";
import { changeApps } from "../../../worker/frameworks/services/model/changes.ts";
import { shortFile } from "../../../worker/frameworks/services/model/short-file.ts";
import { forMarathon } from "../../../worker/frameworks/services/model/shown.ts";
import { changedTree, NO_CHANGE } from "../../../worker/frameworks/services/model/tree.ts";
import { whenFullOf } from "../../../worker/frameworks/services/model/when-full.ts";
import { marathon, read, rimrock, specOf, treeOf } from "./definitions.ts";
import { BOX, WEB } from "./samples.ts";

const POD = { id: "/pod", containers: [BOX] };
const FULL = { minimumHealthCapacity: 1, maximumOverCapacity: 1 };
const HALF = { minimumHealthCapacity: 0.5, maximumOverCapacity: 0 };
const terms = (spec) => `${whenFullOf(spec)}, ${spec.rimrock.autoDeadline ? "auto" : "exact"}`;

test.each([
  ["stop-first, auto", WEB],
  ["wait, auto", { ...WEB, upgradeStrategy: FULL }],
  ["wait, auto", { ...WEB, upgradeStrategy: HALF }],
  ["borrow, auto", { ...WEB, upgradeStrategy: FULL, rimrock: { whenFull: "borrow" } }],
  ["stop-first, exact", { ...WEB, rimrock: { deadlineSeconds: 600 } }],
  ["stop-first, exact", { ...WEB, rimrock: { autoDeadline: false } }],
  ["stop-first, exact", { ...WEB, rimrock: { deadlineSeconds: 60, autoDeadline: true } }],
  ["wait, exact", { ...WEB, rimrock: { deadlineSeconds: 0 } }],
  ["stop-first, auto", POD],
  ["wait, auto", { ...POD, scheduling: { upgrade: FULL } }],
])("file %# means '%s', and so do its responses and its export", (expected, file) => {
  const [spec, tree] = [read(file, rimrock()), treeOf(file)];
  expect(terms(spec)).toBe(expected);
  expect(read(spec, rimrock(tree))).toEqual(spec);
  expect(read(forMarathon(spec), marathon(tree))).toEqual(spec);
  expect(terms(read(shortFile(spec, rimrock(tree)), rimrock()))).toBe(expected);
});

test.each([
  ["stop-first, auto", {}, { cpus: 2 }],
  ["wait, auto", { upgradeStrategy: FULL }, { cpus: 2 }],
  ["wait, auto", {}, { upgradeStrategy: HALF }],
  ["wait, auto", { upgradeStrategy: HALF }, { upgradeStrategy: FULL }],
  ["stop-first, exact", {}, { rimrock: { deadlineSeconds: 600 } }],
  ["stop-first, exact", { rimrock: { deadlineSeconds: 600 } }, { cpus: 2 }],
])("a merge gives '%s' for %j and %j", (expected, stored, document) => {
  for (const dialect of [rimrock, marathon]) {
    const reading = dialect(treeOf({ ...WEB, ...stored }));
    expect(terms(specOf(changeApps([{ id: WEB.id, document }], reading, "MERGE")))).toBe(expected);
  }
});

test("a service that is created through /v2 waits, also with a deadline", () => {
  const timed = { ...WEB, rimrock: { deadlineSeconds: 600 } };
  for (const file of [WEB, POD, timed]) expect(terms(read(file))).toBe("wait, exact");
  expect(terms(read(timed, marathon(treeOf(read(WEB)))))).toBe("wait, exact");
});

test("removing the strategy or the deadline from a file restores the default", () => {
  for (const fields of [{ upgradeStrategy: FULL }, { rimrock: { deadlineSeconds: 600 } }])
    expect(terms(read(WEB, rimrock(treeOf({ ...WEB, ...fields }))))).toBe("stop-first, auto");
});

test.each([
  [WEB, { instances: 9 }],
  [POD, { scaling: { instances: 9 } }],
])("a service of 0.3.0 gets the new defaults only with its next change", (file, scaled) => {
  const current = read(file, rimrock());
  const { whenFull, autoDeadline, ...options } = current.rimrock;
  const stored = { ...current, rimrock: options };
  const reading = rimrock(changedTree(treeOf(file), { ...NO_CHANGE, specs: [stored] }));
  const exported = shortFile(stored, reading);
  expect(exported).toEqual(shortFile(current, rimrock(treeOf(file))));
  expect(JSON.stringify(exported)).not.toMatch(/whenFull|upgrade|deadline/i);
  for (const same of [file, stored, exported]) expect(read(same, reading)).toEqual(stored);
  expect(terms(read({ ...file, ...scaled }, reading))).toBe("borrow, exact");
  expect(terms(read({ ...file, user: "other" }, reading))).toBe("stop-first, auto");
});
