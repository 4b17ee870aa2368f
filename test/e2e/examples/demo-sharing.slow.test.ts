import { readdirSync } from "node:fs";
import { afterEach, expect, test } from "vitest";
import {
  endEverything,
  newFolder,
  rimrock,
  runningProcesses,
  succeed,
  textOf,
  until,
} from "../harness.ts";

afterEach(endEverything);

const LIMIT_MS = 180_000;

test(
  "the sharing demo narrates four steps, and prints one plain chart of them into a pipe",
  async () => {
    const TMPDIR = newFolder();
    const { out } = await succeed(rimrock(["demo", "sharing"], { env: { TMPDIR } }));
    const text = out.join("\n");
    expect(text).toMatch(/^1\. Team batch.*^2\. Team science.*^3\. .* preempted and queued/ms);
    expect(text).toMatch(/^4\. Team ml.*ml has 4 CPUs and batch has 2: shares of 2 to 1/ms);
    expect(out.filter((line) => line.startsWith("100% |"))).toEqual([
      expect.stringMatching(/░.*█.*░.*#.*▒/),
    ]);
    expect(text).toMatch(/^step \+1-*2-*3-*4-*$/m);
    expect(text).not.toContain("\x1b");
    expect(out.filter((line) => line.length > 80)).toEqual([]);
    expect(readdirSync(TMPDIR)).toEqual([]);
  },
  LIMIT_MS,
);

test(
  "the sharing demo prints its measurements with --json",
  async () => {
    const { out } = await succeed(rimrock(["demo", "sharing", "--json"]));
    const { steps, samples, preempted_tasks } = JSON.parse(out.join("\n"));
    expect(steps).toMatchObject(
      ["batch", "gang", "service", "framework"].map((name) => ({ name })),
    );
    const shares = samples.map(({ cpus }: { cpus: unknown }) => cpus);
    expect(shares).toContainEqual({ batch: 12, science: 0, web: 0, ml: 0 });
    expect(shares).toContainEqual({ batch: 6, science: 6, web: 0, ml: 0 });
    expect(shares).toContainEqual({ batch: 6, science: 0, web: 6, ml: 0 });
    expect(shares).toContainEqual({ batch: 2, science: 0, web: 6, ml: 4 });
    expect(preempted_tasks).toBeGreaterThan(0);
    expect(preempted_tasks).toBeLessThanOrEqual(6);
  },
  LIMIT_MS,
);

test(
  "the sharing demo leaves no process or file after Ctrl-C",
  async () => {
    const TMPDIR = newFolder();
    const demo = rimrock(["demo", "sharing"], { env: { TMPDIR } });
    await until(() => textOf(demo).includes("fill the cluster"), {
      what: () => `batch work runs; it says:\n${textOf(demo)}`,
      withinMs: LIMIT_MS / 2,
    });
    process.kill(-demo.pid, "SIGINT");
    expect(await demo.ended).toBe(130);
    expect(runningProcesses()).toEqual([]);
    expect(readdirSync(TMPDIR)).toEqual([]);
  },
  LIMIT_MS,
);
