/** After a boot, the agent waits for the spec that NVIDIA's service writes. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { awaitCdiRefresh } from "../../../agent/machine-resources/cdi-refresh.ts";

function machine() {
  const folder = mkdtempSync(join(tmpdir(), "rimrock-refresh-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const write = (hostPath: string) => {
    const containerEdits = { mounts: [{ hostPath, containerPath: "/lib/libcuda.so.1" }] };
    const spec = { kind: "nvidia.com/gpu", devices: [{ name: "0" }], containerEdits };
    writeFileSync(join(folder, "nvidia.json"), JSON.stringify(spec));
  };
  const lines: string[] = [];
  /** Returns the seconds waited. `meanwhile` runs in each of them. */
  const wait = async (over = {}, meanwhile = (_second: number) => {}) => {
    let waited = 0;
    const boot = { unitLink: folder, cdiDirectories: [folder], uptimeMs: 20_000, ...over };
    const sleep = async (ms: number) => {
      waited += ms / 1_000;
      meanwhile(waited);
    };
    await awaitCdiRefresh((line) => lines.push(line), { ...boot, sleep });
    return waited;
  };
  return { folder, write, wait, lines };
}

test("the wait ends with a spec that is up to date", async () => {
  const { folder, write, wait, lines } = machine();
  const refresh = (second: number) => second >= 2 && write(second < 5 ? "/old/driver" : folder);
  expect(await wait({}, refresh)).toBe(5);
  expect(await wait()).toBe(0);
  expect(lines).toEqual([expect.stringContaining("waiting up to 60 s for nvidia-cdi-refresh")]);
});

test("after a minute, the agent starts without the spec and says so", async () => {
  const { wait, lines } = machine();
  expect(await wait()).toBe(60);
  expect(lines[1]).toContain("journalctl -u nvidia-cdi-refresh");
});

test.each([{ unitLink: "/no/such" }, { uptimeMs: 600_001 }])("%j means no wait", async (over) => {
  const { wait, lines } = machine();
  expect([await wait(over), lines]).toEqual([0, []]);
});
