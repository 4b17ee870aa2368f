import { readdirSync } from "node:fs";
import { afterEach, expect, test } from "vitest";
import { runsAllCases } from "../../support/repetitions.ts";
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

const LIMIT_MS = 240_000;

test(
  "the demo shows a service and two teams whose shares converge, and ends by itself",
  async () => {
    const TMPDIR = newFolder();
    const { out } = await succeed(rimrock(["demo"], { env: { TMPDIR } }));
    const text = out.join("\n");
    expect(text).toMatch(/^1\. A web service.*^2\. Team analytics.*all 10 free CPUs/ms);
    expect(text).toMatch(/^3\. Team ml.*ml has 5 CPUs and analytics has 5/ms);
    expect(text).toMatch(/^4\. .*ml has 8 CPUs and analytics has 2/ms);
    expect(text).toMatch(/^100% \|.*░.*█/m);
    expect(out.filter((line) => line.length > 80)).toEqual([]);
    expect(readdirSync(TMPDIR)).toEqual([]);
  },
  LIMIT_MS,
);

if (runsAllCases)
  test(
    "with --keep, the demo serves its web UI and its service until Ctrl-C",
    async () => {
      const TMPDIR = newFolder();
      const demo = rimrock(["demo", "--keep"], { env: { TMPDIR } });
      const url = await until(() => /Ctrl-C\. Open (\S+)/.exec(textOf(demo))?.[1], {
        what: () => `the demo has played; it says:\n${textOf(demo)}`,
        unless: () => demo.child.exitCode !== null,
        withinMs: LIMIT_MS - 30_000,
      });
      const page = await fetch(url, { headers: { accept: "text/html,application/xhtml+xml" } });
      expect(await page.text()).toMatch(/<!doctype html/i);
      const endpoints = await succeed(rimrock(["service", "endpoints", "web", "--master", url]));
      const [address] = /127\.0\.0\.1:\d+/.exec(endpoints.out.at(-1));
      expect(await (await fetch(`http://${address}`)).text()).toBe("Hello from Rimrock\n");
      process.kill(-demo.pid, "SIGINT");
      expect(await demo.ended).toBe(0);
      expect(runningProcesses()).toEqual([]);
      expect(readdirSync(TMPDIR)).toEqual([]);
    },
    LIMIT_MS,
  );
