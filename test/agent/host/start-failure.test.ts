/** Real shells fail to start real files, and the agent says why. */
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { filesRoot } from "../../../agent/api/view.ts";
import { mayBeStartFailure, whyNotStarted } from "../../../agent/host/output/start-failure.ts";
import { outputFolder } from "../../../agent/host/sandbox.ts";
import { addRun, paperView } from "../api/paper-view.ts";

const OTHER_LOADER = readFileSync("/bin/sh", "latin1").replace("/ld-", "/ldx");

describe.each(["env", "sh -c", "bash -c"])("%s", (starter) => {
  test.each([
    { content: "#!/bin/sh\r\necho\r\n", why: "Windows line endings" },
    { content: "#!/usr/bin/env sh\r\necho\r\n", why: "Windows line endings" },
    { content: "#!/opt/none/python\n", why: "the interpreter /opt/none/python" },
    { content: OTHER_LOADER, why: "the dynamic loader /lib" },
    { mode: 0o644, why: "job is not executable" },
    { command: "job", why: "Write ./job" },
    { command: "./absent", why: undefined },
    { content: "#!/bin/sh\nabsent\n", why: undefined },
  ])("$why", async ({ content = "#!/bin/sh\n", mode = 0o755, command = "./job", why }) => {
    const workDirectory = mkdtempSync(join(tmpdir(), "rimrock-start-failure-"));
    onTestFinished(() => rmSync(workDirectory, { recursive: true }));
    const view = paperView(workDirectory);
    const cwd = outputFolder(workDirectory, addRun(view, "t", {}));
    mkdirSync(cwd, { recursive: true });
    writeFileSync(join(cwd, "job"), content, { mode, encoding: "latin1" });
    const [program, ...flags] = starter.split(" ");
    const { status, stderr } = spawnSync(program, [...flags, command], {
      cwd,
      env: { PATH: "/usr/bin:/bin" },
    });
    writeFileSync(join(cwd, "stderr"), stderr);
    expect(mayBeStartFailure(status, () => false)).toBe(true);
    expect(await whyNotStarted(filesRoot(view), cwd, status)).toEqual(
      why && expect.stringContaining(why),
    );
    // The same words from a program in Docker that has started.
    expect(await whyNotStarted(filesRoot(view), cwd, 1)).toBeUndefined();
  });
});
