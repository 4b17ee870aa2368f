import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { parse } from "yaml";
import { launchObstacle } from "../../../agent/core/launch.ts";
import {
  validateChecks,
  validateCommand,
  validateContainer,
} from "../../../worker/core/task/validate-parts.ts";
import { changeFile } from "../../../worker/frameworks/services/model/changes.ts";
import { forMarathon } from "../../../worker/frameworks/services/model/shown.ts";
import { checkIdentifier } from "../../../worker/protocol/identifiers.ts";
import type { RunSpec } from "../../../worker/protocol/services/run-spec.ts";
import { decodeJson, encodeJson } from "../../../worker/protocol/wire/json.ts";
import { demandsCoverage, fc, searched } from "../../support/search.ts";
import { accepted, launched, marathon, read, rimrock, treeOf } from "./definitions.ts";
import { mutants } from "./mutants.ts";
import { SAMPLES } from "./samples.ts";

function expectSound(spec: RunSpec): void {
  expect(read(JSON.parse(JSON.stringify(spec)), rimrock())).toStrictEqual(spec);
  expect(JSON.parse(JSON.stringify(spec))).toStrictEqual(spec);
  expect(read(forMarathon(spec), marathon(treeOf(spec)))).toEqual(spec);
  const { tasks, executor } = launched(spec);
  for (const task of tasks) {
    const { command, container } = task.executor ?? task;
    const place = { isNested: executor !== undefined };
    const obstacle =
      checkIdentifier(task.task_id.value) ??
      validateChecks(task) ??
      validateCommand("Task", command) ??
      validateContainer("Task", container) ??
      launchObstacle(
        { id: { value: "F1" }, name: "", user: "" },
        { ...task, command, container },
        place,
      );
    expect(obstacle).toBeUndefined();
    expect(decodeJson("mesos.v1.TaskInfo", encodeJson("mesos.v1.TaskInfo", task)).ok).toBe(true);
  }
}

test("every sample reads back as itself, and gives tasks that master and agent accept", () => {
  for (const reading of [marathon(), rimrock()])
    accepted(changeFile(SAMPLES, reading)).specs.forEach(expectSound);
});

test("a damaged sample is refused with a reason, or is as sound as the sample", () => {
  let sound = 0;
  const readings = fc.constantFrom(marathon(), rimrock(), marathon(treeOf(...SAMPLES)));
  const property = fc.property(mutants, readings, (file, reading) => {
    const changed = changeFile(file, reading);
    if (!changed.ok) return changed.error.details.length > 0;
    changed.value.specs.forEach(expectSound);
    sound++;
    return true;
  });
  fc.assert(property, { numRuns: searched(300) });
  if (demandsCoverage) expect(sound).toBeGreaterThan(30);
});

test("the examples of the manual are sound", () => {
  const page = readFileSync(
    new URL("../../../docs/reference/service-files.md", import.meta.url),
    "utf8",
  );
  const files = [...page.matchAll(/```yaml\n(.*?)```/gs)].map(([, text = ""]) => parse(text));
  accepted(changeFile(files, rimrock())).specs.forEach(expectSound);
});
