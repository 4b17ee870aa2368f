/** A Docker daemon that is killed, or answers late. */
import assert from "node:assert/strict";
import { connect, createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, test } from "vitest";
import { type DockerDaemon, startDockerDaemon } from "../../support/docker-daemon.ts";
import { requirement } from "../../support/require.ts";
import { inLab, output, start, until, within } from "./harness.ts";

const docker = requirement("docker");

describe.skipIf(docker.missing)(docker.title("on a daemon with live-restore"), () => {
  let daemon: DockerDaemon;
  beforeAll(async () => {
    daemon = await startDockerDaemon(["--live-restore"]);
  }, 60_000);
  afterAll(() => daemon.remove(), 60_000);

  test("a container outlives a daemon that is killed, with its output whole", async () => {
    process.env.RIMROCK_TEST_DOCKER = daemon.socketPath;
    await inLab("docker", async (lab) => {
      const count =
        "i=0; while [ $i -lt 300 ]; do echo line $i; i=$((i+1)); sleep 0.01; done; exit 7";
      const spec = await start(lab, count);
      await until("it counts", () => output(spec, "stdout").includes("line 20\n"));
      await daemon.stop("SIGKILL");
      await sleep(300);
      await daemon.start();
      const termination = await within(30_000, lab.containerizer.wait(spec.containerId));
      assert.deepEqual(termination, { kind: "EXITED", code: 7, waitStatus: 7 << 8 });
      const lines = Array.from({ length: 300 }, (_, index) => `line ${index}\n`).join("");
      assert.equal(output(spec, "stdout"), lines);
    });
  }, 60_000);

  test("an OOM kill counts that comes before the daemon has answered the start", async () => {
    const slowPath = `${daemon.socketPath}.slow`;
    const slow = createServer((client) => {
      const far = connect(daemon.socketPath);
      client.on("data", (bytes) => {
        if (!bytes.includes("/start ")) return;
        far.pause();
        setTimeout(() => far.resume(), 2_000);
      });
      client.on("error", () => far.destroy()).pipe(far);
      far.on("error", () => client.destroy()).pipe(client);
    }).listen(slowPath);
    process.env.RIMROCK_TEST_DOCKER = slowPath;
    try {
      await inLab("docker", async (lab) => {
        const limits = { cpusRequest: 1_000, memoryLimitBytes: 16 * 2 ** 20 };
        const grow = "sh -c 'x=aaaaaaaaaaaaaaaa; while :; do x=$x$x; done'";
        const { containerId } = await start(lab, `${grow}; sleep 1000`, { limits });
        assert.equal((await within(10_000, lab.containerizer.wait(containerId))).kind, "LIMITED");
      });
    } finally {
      slow.close();
    }
  });
});
