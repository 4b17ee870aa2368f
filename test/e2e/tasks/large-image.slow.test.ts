/** A layer of 1 GB, with the heap capped at 128 MB, and with both ends of its upload killed. */
import { createHash, randomBytes } from "node:crypto";
import { appendFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { Operator } from "../../../worker/sdk/index.ts";
import { startDockerDaemon } from "../../support/docker-daemon.ts";
import { requirement } from "../../support/require.ts";
import { strictControl } from "../cloudflare/strict.ts";
import {
  atEnd,
  endEverything,
  killAndAwaitRestart,
  says,
  startCluster,
  succeed,
  textOf,
  until,
} from "../harness.ts";
import { anonymousMegabytes } from "../local-cluster/anonymous-memory.ts";
import { builtApp } from "./built-app.ts";

afterEach(endEverything, 120_000);

const needs = requirement("docker");

test.skipIf(needs.missing || requirement("cgroups").missing)(
  needs.title("the upload of a 1 GB layer resumes after kill -9, within the Worker's memory"),
  async () => {
    const docker = await startDockerDaemon();
    atEnd(() => docker.remove());
    const cluster = await startCluster({ args: ["--strict", "--containerizer", "cgroups"] });
    const { folder, scratch, write, start, cli } = builtApp(cluster.url, docker);
    const hash = createHash("md5").update("first\n");
    for (let count = 0; count < 100; count++) {
      const bytes = randomBytes(10_000_000);
      hash.update(bytes);
      appendFileSync(join(folder, "data"), bytes);
    }
    write("job.json", { name: "sum", build: { tags: ["large"] }, command: "md5sum /data" });

    const killed = start("job create job.json");
    // Docker builds and exports the image first, which only the test's own timeout should bound.
    await says(killed, /Uploading layer 2/, { withinMs: Infinity });
    killed.child.kill("SIGKILL");
    await killed.ended;
    const { jobs, blobs } = new Operator({ master: cluster.url });
    const { RootFS } = await docker.call("GET", "/images/large/json");
    const storedParts = async () => (await blobs.check(RootFS.Layers))[0].parts.length;
    const parts = await storedParts();
    expect(parts).toBeGreaterThan(0);
    expect((await jobs.list()).jobs).toEqual([]);
    expect(readdirSync(scratch).filter((name) => /^rimrock-(image|build)/.test(name))).toEqual([]);

    const resumed = start("job create job.json");
    await says(resumed, /Resuming the upload of layer 2/, { withinMs: Infinity });
    await until(async () => (await storedParts()) > parts + 3, { what: () => textOf(resumed) });
    await killAndAwaitRestart(cluster, "control-plane");
    const pid = cluster.pidOf("control-plane");
    await storedParts();
    const samples = [anonymousMegabytes(cluster, "control-plane")];
    const timer = setInterval(() => samples.push(anonymousMegabytes(cluster, "control-plane")), 50);
    try {
      const [, total, sent] = /layer 2.* ([\d.]+) MB \(([\d.]+) MB sent/.exec(
        textOf(await succeed(resumed)),
      );
      expect(total - sent).toBeGreaterThan(parts * 7);
      await cli("job run sum --wait");
    } finally {
      clearInterval(timer);
    }
    expect(await cli("job logs sum")).toContain(hash.digest("hex"));
    // Buffers are outside the capped heap. The process also holds the imitation of R2.
    expect(Math.max(...samples) - samples[0]).toBeLessThan(128);
    expect(cluster.pidOf("control-plane")).toBe(pid);
    expect((await strictControl(cluster.url)).meter.refusedCalls).toBe(0);
    cluster.child.kill("SIGINT");
    await cluster.ended;
  },
  600_000,
);
