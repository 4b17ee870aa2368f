import { expect, test, vi } from "vitest";
import { whyNoFilters } from "../../../agent/containerizer/cgroups/seccomp/filters.ts";
import { seccompCheck } from "../../../agent/machine-check/isolation.ts";
import {
  linkCheck,
  optionsCheck,
  workDirectoryCheck,
} from "../../../agent/machine-check/machine.ts";
import { checks, runChecks } from "../../../agent/machine-check/run-checks.ts";
import { readCommandLine } from "../../../agent/options/config.ts";
import { assert } from "../../../worker/std/assert.ts";
import { err } from "../../../worker/std/result.ts";

function contextOf(...args: string[]) {
  const read = readCommandLine({ args: ["check", ...args], env: {}, readFile: () => err("no") });
  assert(read.ok && read.value.type === "CHECK", "the line is in order");
  return read.value;
}

async function linesOf(...args: string[]): Promise<{ code: number; lines: string[] }> {
  const lines: string[] = [];
  const write = vi.spyOn(process.stdout, "write").mockImplementation((text) => {
    lines.push(String(text).trimEnd());
    return true;
  });
  try {
    return { code: await runChecks(contextOf(...args)), lines };
  } finally {
    write.mockRestore();
  }
}

test("prints a line per check, and exits with 1 if a requirement is missing", async () => {
  const { code, lines } = await linesOf("--master", "http://127.0.0.1:2");
  expect(lines).toHaveLength(checks.length);
  expect(code).toBe(1);
  expect(lines.at(-1)).toMatch(/^FAILED +control plane +http:\/\/127\.0\.0\.1:2: .*ECONNREFUSED/);
});

test("with --json each line is an object", async () => {
  const { lines } = await linesOf("--json", "--master", "http://127.0.0.1:2");
  const findings = lines.map((line) => JSON.parse(line));
  expect(findings.map(({ check }) => check)).toEqual(checks.map(({ title }) => title));
  expect(findings[0]).toEqual({ check: "options", state: "OK", detail: "valid" });
});

test("mistakes in the options are findings", async () => {
  expect(await optionsCheck.run(contextOf("--port", "0"))).toMatchObject({
    state: "FAILED",
    detail: expect.stringMatching(/no master.*; --port '0' is not a port/),
  });
});

test("reports a folder that cannot be created before the agent tries to", async () => {
  expect(await workDirectoryCheck.run(contextOf("--work-dir", "/proc/none/agent"))).toMatchObject({
    state: "FAILED",
    detail: expect.stringMatching(/^\/proc\/none\/agent: cannot create files in \/proc \(/),
    advice: "choose another directory with --work-dir",
  });
});

test("gives specific advice for an unknown name", async () => {
  expect(await linkCheck.run(contextOf("--master", "https://nobody.invalid"))).toMatchObject({
    state: "FAILED",
    advice: "check the hostname; if you use a proxy, set HTTPS_PROXY",
  });
});

test("a default filter that cannot be applied keeps the agent from running", async () => {
  const without = await seccompCheck.run(contextOf());
  const named = ["--seccomp-config-dir", "/nowhere", "--seccomp-profile-name", "default.json"];
  const asked = await seccompCheck.run(contextOf(...named));
  const lacking = whyNoFilters();
  expect(without.state).toBe(lacking === undefined ? "OK" : "LACKING");
  expect(asked.state).toBe("FAILED");
  expect(asked.detail).toContain(lacking ?? "/nowhere: ENOENT");
});
