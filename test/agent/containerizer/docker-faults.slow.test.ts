/** A Docker daemon that is killed, answers late or loses events. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { connect, createServer } from "node:net";
import { pipeline } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, test } from "vitest";
import { type DockerDaemon, startDockerDaemon } from "../../support/docker-daemon.ts";
import { requirement } from "../../support/require.ts";
import { inLab, output, start, until, within } from "./harness.ts";

const docker = requirement("docker");
const GROW = "sh -c 'x=aaaaaaaaaaaaaaaa; while :; do x=$x$x; done'";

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

  /** `pass` may change or hold what the daemon answers to the path `asked`. */
  async function endBehindProxy(command, pass) {
    const path = `${daemon.socketPath}.proxy`;
    const proxy = createServer((client) => {
      const far = connect(daemon.socketPath);
      let asked = "";
      client.on("data", (bytes) => {
        asked = /^[A-Z]+ (\S+) HTTP/.exec(bytes.toString("latin1"))?.[1] ?? asked;
      });
      client.on("error", () => far.destroy()).pipe(far);
      async function* answers(pieces) {
        for await (const bytes of pieces)
          yield Buffer.from(await pass(asked, bytes.toString("latin1")), "latin1");
      }
      pipeline(far, answers, client, () => {});
    }).listen(path);
    process.env.RIMROCK_TEST_DOCKER = path;
    let kind = "";
    await inLab("docker", async (lab) => {
      const limits = { cpusRequest: 1_000, memoryLimitBytes: 16 * 2 ** 20 };
      const { containerId } = await start(lab, command, { limits });
      ({ kind } = await within(10_000, lab.containerizer.wait(containerId)));
    }).finally(() => proxy.close());
    return kind;
  }

  test("an OOM kill counts that comes before the daemon has answered the start", async () => {
    const pass = (asked, answer) => sleep(asked.endsWith("/start") ? 2_000 : 0, answer);
    assert.equal(await endBehindProxy(`${GROW}; sleep 1000`, pass), "LIMITED");
  });

  // Under load, Docker 20.10 reports one OOM kill in 15 after the exit, and one in 100 never.
  test("an OOM kill counts that the daemon reports after the exit", async () => {
    const pass = (asked, answer) =>
      asked.includes("/events") && answer.includes('"Action":"die"')
        ? sleep(200, answer.replace('"Action":"die"', '"Action":"oom"'))
        : answer;
    assert.equal(await endBehindProxy("exit 137", pass), "LIMITED");
  });

  test.each([137, 0])("an OOM kill that only the kernel logs counts: exit %i", async (code) => {
    let dockerId = "";
    const pass = (asked, answer) => {
      dockerId ||= /containers\/(\w+)\/start/.exec(asked)?.[1] ?? "";
      return answer
        .replaceAll('"Action":"oom"', '"Action":"top"')
        .replace('"OOMKilled":true', '"OOMKilled":null');
    };
    const kind = await endBehindProxy(`${GROW}; exit ${code}`, pass);
    // The kernel's log leaves this kill out if other tests have just caused ten.
    const log = spawnSync("dd", ["if=/dev/kmsg", "iflag=nonblock", "bs=8k"], { maxBuffer: 1e8 });
    const isLogged = new RegExp(`oom_memcg=[^,]*${dockerId}`).test(log.stdout.toString());
    assert.equal(kind, isLogged ? "LIMITED" : "EXITED");
  });

  test("the exit code of a kill is no OOM kill by itself", async () => {
    assert.equal(await endBehindProxy("exit 137", (_asked, answer) => answer), "EXITED");
  });
});
