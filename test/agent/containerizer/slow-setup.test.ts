/** A launch that joins the namespaces of a container whose setup is slow. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { describeLaunchError } from "../../../agent/containerizer/containerizer.ts";
import { SupervisedContainerizer } from "../../../agent/containerizer/supervisor/supervised-containerizer.ts";
import { ok } from "../../../worker/std/result.ts";
import { specOf } from "./harness.ts";

/** The first container's setup blocks on a named pipe until `finishSetup`. */
async function besideSlowSetup(kind: "group" | "nested") {
  const directory = mkdtempSync(join(tmpdir(), "rimrock-slow-setup-"));
  const pipe = join(directory, "pipe");
  execFileSync("mkfifo", [pipe]);
  const joined = [];
  const containerizer = new SupervisedContainerizer(directory, {
    prepare({ spec, peer, outer }) {
      if (spec !== first) joined.push((peer ?? outer)?.containerId);
      return ok({ joinFiles: spec === first ? [pipe] : [] });
    },
    processes: async () => [],
    killAll: async () => true,
    limitation: () => undefined,
    release: async () => {},
  });
  const group = { id: "group", sandboxDirectory: directory };
  const first = specOf({ directory }, "until [ -e go ]; do sleep 0.02; done", { group });
  const over = kind === "group" ? { group } : { inside: first.containerId };
  const second = specOf({ directory }, "true", over);
  expect(await containerizer.launch(first)).toMatchObject({ ok: true });

  const now = performance.now.bind(performance);
  let skippedMs = 0;
  const clock = vi.spyOn(performance, "now").mockImplementation(() => now() + skippedMs);
  let reading: Promise<unknown> | undefined;
  const finishSetup = () => (reading ??= readFile(pipe));
  onTestFinished(async () => {
    clock.mockRestore();
    await finishSetup();
    writeFileSync(join(first.sandboxDirectory, "go"), "");
    await Promise.all([first, second].map((it) => containerizer.wait(it.containerId)));
    containerizer.close();
    rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
  });
  const launched = containerizer.launch(second);
  /** The pauses let the launch begin to wait, and then see the new time. */
  async function advance(ms: number): Promise<void> {
    await sleep(100);
    skippedMs += ms;
    await sleep(100);
  }
  return { id: first.containerId, joined, launched, advance, finishSetup };
}

describe.each(["group", "nested"] as const)("a %s container", (kind) => {
  test("waits for a setup that takes 20 s", async () => {
    const it = await besideSlowSetup(kind);
    await it.advance(20_000);
    await it.finishSetup();
    expect(await it.launched).toMatchObject({ ok: true });
    expect(it.joined).toEqual([it.id]);
  });

  test("fails instead of starting alone if the setup does not end", async () => {
    const it = await besideSlowSetup(kind);
    let result: Awaited<typeof it.launched> | undefined;
    void it.launched.then((launched) => (result = launched));
    while (result === undefined) await it.advance(60_000);
    expect(it.joined).toEqual([]);
    expect(describeLaunchError(result.error)).toContain(
      `container ${it.id}, which is still starting`,
    );
  });
});
