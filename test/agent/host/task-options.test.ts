import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { withNodeInPath } from "../../../agent/host/launch/task-path.ts";
import { readCommandLine } from "../../../agent/options/config.ts";
import { assert } from "../../../worker/std/assert.ts";
import { err, ok } from "../../../worker/std/result.ts";
import { endMasters, joined } from "./agent-lab.ts";
import { cleanUp, temporaryDirectory } from "./agent-process.ts";

afterEach(endMasters);
afterAll(() => cleanUp());

const files: Readonly<Record<string, string>> = { "/etc/vars.json": '{"A": "from file"}' };

function optionsOf(...args: string[]) {
  return readCommandLine({
    args: ["--master", "http://x", ...args],
    env: {},
    readFile: (path) =>
      path in files ? ok(files[path] ?? "") : err("the file cannot be read (ENOENT)"),
  });
}

function tasksOf(...args: string[]) {
  const read = optionsOf(...args);
  assert(read.ok && read.value.type === "RUN", "the line is in order");
  return read.value.config.tasks;
}

describe("settings shared by all tasks", () => {
  test("variables are JSON, or a file of it, as Mesos takes flags", () => {
    const name = "--executor_environment_variables";
    expect(tasksOf(name, '{"A": "1", "B": ""}').environment).toEqual({ A: "1", B: "" });
    for (const file of ["/etc/vars.json", "file:///etc/vars.json"]) {
      expect(tasksOf(`${name}=${file}`).environment).toEqual({ A: "from file" });
    }
    expect(tasksOf().environment).toEqual({});
  });

  test("shared directories are absolute, and apart from the agent's own", () => {
    const { sharedDirectories } = tasksOf("--shared-dirs", "/srv/team/, /data,/data/sets,/data");
    expect(sharedDirectories).toEqual(["/srv/team", "/data"]);
    for (const [text, why] of [
      ["/data,home", /'home' is a relative path/],
      ["/", /\/ overlaps the agent's own/],
      ["/work/volumes", /overlaps the agent's own \/work;/],
      ["/etc", /overlaps the agent's own \/etc\/rimrock/],
    ] as const)
      expect(optionsOf("--work-dir", "/work", "--shared-dirs", text)).toMatchObject({
        error: [expect.stringMatching(why)],
      });
  });

  test.each([
    ["{", /is not JSON; write an object like/],
    ["/no/file", /\/no\/file: the file cannot be read/],
    ['{"A": 1}', /a value that is not a string for A; put it in quotes/],
    ['{"A=B": "x"}', /the invalid variable name 'A=B'/],
    ['{"": "x"}', /invalid variable name ''/],
  ])("variables like %s are reported as an error", (text, why) => {
    expect(optionsOf("--executor-environment-variables", text)).toMatchObject({
      error: [expect.stringMatching(why)],
    });
  });

  test.each([0, 1000])("only root switches users, unless it is forbidden (user %i)", (id) => {
    const user = vi.spyOn(process, "geteuid").mockReturnValue(id);
    onTestFinished(() => user.mockRestore());
    expect(tasksOf().switchUser).toBe(id === 0);
    for (const forbidden of ["--no-switch_user", "--switch_user=false"]) {
      expect(tasksOf(forbidden).switchUser, forbidden).toBe(false);
    }
    expect(tasksOf("--switch_user").switchUser).toBe(id === 0);
  });

  test("only tasks of the agent's own user find a Node outside the system's directories", () => {
    const [own, node] = [tasksOf("--no-switch-user"), "/opt/nvm/bin/node"];
    expect(withNodeInPath(own, node).environment.PATH).toMatch(/:\/bin:\/opt\/nvm\/bin$/);
    expect(withNodeInPath(own, "/usr/bin/node").environment).toEqual({});
    expect(withNodeInPath({ ...own, switchUser: true }, node).environment).toEqual({});
    const environment = { PATH: "/opt/bin" };
    expect(withNodeInPath({ ...own, environment }, node).environment).toEqual(environment);
  });

  test("folders are absolute", () => {
    expect(tasksOf("--frameworks_home=/srv/f/").frameworksHome).toBe("/srv/f");
    expect(optionsOf("--hadoop-home", "hadoop")).toMatchObject({
      error: ["--hadoop-home 'hadoop' is a relative path; make it absolute"],
    });
  });
});

test("a task gets the operator's variables, and files relative to the operator's folder", async () => {
  const folder = temporaryDirectory();
  writeFileSync(join(folder, "program"), '#!/bin/sh\necho "$GIVEN"; exit 3\n');
  const { master, workDirectory } = await joined(
    ...["--executor_environment_variables", '{"GIVEN": "by the operator"}'],
    ...["--frameworks_home", folder, "--no-switch_user"],
  );
  const uris = [{ value: "program", executable: true }];
  master.run("t1", "", { command: { value: "./program", uris } });
  await master.state("t1", "TASK_FAILED");
  const run = join(workDirectory, "slaves/test-S0/frameworks/f1/executors/t1/runs/latest");
  expect(readFileSync(join(run, "stdout"), "utf8")).toBe("by the operator\n");
});
