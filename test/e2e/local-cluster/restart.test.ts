import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, describe, expect, test } from "vitest";
import { localAgentArguments, resourcesText } from "../../../agent/dev/local-agent.ts";
import { createRestartPolicy, type Death } from "../../../agent/dev/restart.ts";
import { parseResourcesText } from "../../../worker/resources/text.ts";
import { endEverything, newFolder } from "../harness.ts";

afterEach(endEverything);

describe("restarts", () => {
  const death = (livedMs: number, signal: NodeJS.Signals = "SIGSEGV"): Death => ({
    name: "agent-1",
    livedMs,
    code: null,
    signal,
    logFile: "no-such-file",
  });

  test("a killed process always restarts within half a second, with a log line each time", () => {
    const policy = createRestartPolicy();
    for (let count = 0; count < 20; count++) {
      const { delayMs, line } = policy(death(100, "SIGKILL"));
      expect(delayMs).toBeLessThanOrEqual(500);
      expect(line).toBe("agent-1 exited (SIGKILL): restarting it");
    }
  });

  test("a crash-looping process is retried every 5 s, and reported once", () => {
    const policy = createRestartPolicy();
    for (let count = 0; count < 5; count++) policy(death(100));
    expect(policy(death(100))).toEqual({
      delayMs: 5_000,
      line: "agent-1 exited (SIGSEGV) again: retrying every 5 s",
    });
    expect(policy(death(100))).toEqual({ delayMs: 5_000, line: undefined });
  });

  test("a process that ran for a while restarts at once, whatever its history", () => {
    const policy = createRestartPolicy();
    for (let count = 0; count < 9; count++) policy(death(100));
    expect(policy(death(60_000)).delayMs).toBe(0);
  });

  test("an agent that the master removed is not started again, and the line says so", () => {
    const { delayMs, line } = createRestartPolicy()({ ...death(50), code: 20, signal: null });
    expect(delayMs).toBeUndefined();
    expect(line).toMatch(
      /^agent-1 exited \(exit code 20: .*not restarting it, because it was removed from the cluster$/,
    );
  });

  test("the line quotes the last output of a process that exited by itself", () => {
    const logFile = join(newFolder(), "a.log");
    writeFileSync(logFile, "long ago\nno cgroups here\n");
    const { line } = createRestartPolicy()({ ...death(50), code: 1, signal: null, logFile });
    expect(line).toContain("exit code 1: no cgroups here");
    expect(line).toContain(logFile);
  });
});

describe("the agents of one machine", () => {
  const options = {
    masterUrl: "http://127.0.0.1:5050",
    workDirectory: "/",
    openRealms: [],
    containerizer: "process",
    agents: 3,
  };

  test("offer no port twice, and get resource strings that an agent accepts", () => {
    const ports = new Set<string>();
    let count = 0;
    for (let number = 1; number <= 3; number++) {
      const text = resourcesText({ ...options, number });
      expect(parseResourcesText(text)).toMatchObject({ ok: true });
      const [, begin, end] = /ports:\[(\d+)-(\d+)\]/.exec(text) ?? [];
      for (let port = Number(begin); port <= Number(end); port++) {
        ports.add(String(port));
        count++;
      }
    }
    expect(count).toBeGreaterThan(900);
    expect(ports.size).toBe(count);
  });

  test("offer the configured resources", () => {
    const text = resourcesText({ ...options, number: 2, cpus: 0.5, mem: 64 });
    expect(text).toMatch(/^cpus:0.5;mem:64;disk:\d+;ports:/);
    expect(localAgentArguments({ ...options, number: 2 })).toContain("--die-with-parent");
    const routerOf = (number: number, router?: number | "DEFAULT") =>
      /--router \S+/.exec(localAgentArguments({ ...options, number, router }).join(" "))?.[0];
    expect([routerOf(1, "DEFAULT"), routerOf(1, 0), routerOf(2, 0), routerOf(1)]).toEqual([
      "--router 127.0.0.1",
      "--router 127.0.0.1:0",
      undefined,
      undefined,
    ]);
  });
});
