/** The default seccomp filter, before and after crun has compiled it for the agent. */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { readProcess } from "../../../../agent/containerizer/supervisor/process-table.ts";
import { DOCKER_DEFAULTS } from "../../../../worker/protocol/docker/docker-defaults.ts";
import { AS_DOCKER, imageOverrides } from "../../../../worker/protocol/docker/image-overrides.ts";
import { startImageRegistry } from "../../../support/image-registry.ts";
import { requirement } from "../../../support/require.ts";
import { tarOf } from "../../../support/tar.ts";
import { temporaryDirectory } from "../../host/agent-process.ts";
import { output, processesWith, run, start, uniqueSleep, until } from "../harness.ts";
import { busyboxLayer, inImageLab, startImagesWith } from "./image-lab.ts";

const runtimes = requirement("oci-runtimes");
const title = runtimes.title("the filter is compiled once, and covers exec and 32-bit programs");
/** Makes the i386 calls getpid and add_key, and exits with the second one's error. */
const I386 = `.globl _start; _start: movl $20,%eax; int $0x80; test %eax,%eax; js end
  movl $286,%eax; int $0x80
  end: negl %eax; movl %eax,%ebx; movl $1,%eax; int $0x80
`;
const PROBE = "unshare -U true 2>/dev/null || echo denied; /i386; echo $?";

test.skipIf(runtimes.missing || process.arch !== "x64")(title, async () => {
  const program = join(temporaryDirectory(), "i386");
  const flags = ["-m32", "-nostdlib", "-static", "-x", "assembler", "-o", program, "-"];
  execFileSync("gcc", flags, { input: I386 });
  const registry = await startImageRegistry();
  onTestFinished(() => registry.close());
  const layer = tarOf([{ name: "i386", content: readFileSync(program), mode: 0o755 }]);
  registry.push("public/i386:1", { layers: [busyboxLayer(), layer] });
  const overrides = imageOverrides([AS_DOCKER, DOCKER_DEFAULTS]).value;
  const image = { name: `${registry.host}/public/i386:1`, cached: true, overrides };
  startImagesWith("crun");
  await inImageLab(async (lab) => {
    for (let isCompiled = false; !isCompiled;) {
      const mark = uniqueSleep();
      const spec = await start(lab, `${PROBE}; exec sleep ${mark}`, { image, environment: {} });
      const { containerId, sandboxDirectory } = spec;
      await until("it has probed", () => output(spec, "stdout").split("\n").length > 2);
      const nested = await run(lab, PROBE, {
        inside: containerId,
        sandboxDirectory,
        environment: {},
      });
      expect(nested.stdout).toBe("denied\n1\n".repeat(2));
      const sleep = processesWith(mark).find(
        (it) => readFileSync(`/proc/${it}/comm`, "utf8") === "sleep\n",
      );
      const bundle = `/proc/${readProcess(sleep).parentPid}/cwd`;
      isCompiled = readFileSync(`${bundle}/config.json`, "utf8").includes("seccomp_bpf_data");
      await lab.containerizer.remove(containerId);
    }
  });
});
