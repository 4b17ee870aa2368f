import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, describe, expect, test, vi } from "vitest";
import { endEverything, newFolder, runningProcesses } from "../../e2e/harness.ts";
import { requirement } from "../../support/require.ts";
import { requireNamespaces, requireOnlyLoopback, runIsolated } from "./isolation.ts";
import { figuresOf, type Round, rowsFor, tableOf } from "./rows.ts";

const namespaces = requirement("network-namespaces");

afterEach(async () => {
  vi.unstubAllEnvs();
  await endEverything();
});

const SIZES = { tasks: 100, instances: 40 };
const HEADER = "Inter-|   Receive   |  Transmit\n face |bytes packets|bytes packets\n";

const roundOf = (value: number): Round =>
  Object.fromEntries(Object.keys(rowsFor(SIZES)).map((row) => [row, value])) as Round;

function table(rimrock: readonly number[], nomad: readonly number[]): string[] {
  const rounds = { Rimrock: rimrock.map(roundOf), Nomad: nomad.map(roundOf) };
  return tableOf(figuresOf(SIZES, rounds)).split("\n");
}

test("the table has medians and their ratio, and is bold where Rimrock is worse", () => {
  const lower = table([900, 100, 200], [400, 400, 1]);
  expect(lower).toContain("| CLI: `--help` | 200 ms | 400 ms | 0.50 |");
  expect(lower).toContain("| **100 short tasks** | **200 tasks/s** | **400 tasks/s** | **0.50** |");
  const higher = table([400], [200]);
  expect(higher).toContain("| **CLI: `--help`** | **400 ms** | **200 ms** | **2.00** |");
  expect(higher).toContain("| 100 short tasks | 400 tasks/s | 200 tasks/s | 2.00 |");
});

test("a network with any interface but loopback is refused, and so is an unreadable list", () => {
  expect(() => requireOnlyLoopback(`${HEADER}    lo: 0 0\n`)).not.toThrow();
  expect(() => requireOnlyLoopback(`${HEADER}    lo: 0 0\n  eth0: 0 0\n`)).toThrow("has: lo, eth0");
  expect(() => requireOnlyLoopback("")).toThrow("only loopback");
});

test("without unshare, the benchmark refuses to run and says what it needs", () => {
  vi.stubEnv("PATH", newFolder());
  expect(requireNamespaces).toThrow(/cannot create one: .*ENOENT.*apt-get install util-linux/);
});

describe.skipIf(namespaces.missing)(namespaces.title("an isolated program"), () => {
  test("has only loopback, an empty /run, and none of the caller's settings", async () => {
    vi.stubEnv("NOMAD_ADDR", "http://127.0.0.1:1");
    requireOnlyLoopback(await runIsolated(["cat", "/proc/net/dev"]));
    expect(await runIsolated(["sh", "-c", 'ls -A /run; echo "[$NOMAD_ADDR]"'])).toBe("[]\n");
  });

  test("leaves no process, mount or file when it fails", async () => {
    const note = join(newFolder(), "note");
    const script = `echo "$HOME" >"$0"; mkdir ~/mounted; mount -t tmpfs none ~/mounted
      setsid tail -f "$0" >/dev/null & exit 3`;
    await expect(runIsolated(["sh", "-ec", script, note])).rejects.toThrow("exited with 3");
    expect(runningProcesses()).toEqual([]);
    expect(existsSync(readFileSync(note, "utf8").trim())).toBe(false);
  });
});
