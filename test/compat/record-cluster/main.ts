/**
 * `node test/support/run.mjs compat/record-cluster RELEASE`: runs `busy-cluster.ts` on the stored
 * bundles of that release, and keeps its folder in `releases/RELEASE-cluster.tar.br`.
 */
import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { brotliCompressSync } from "node:zlib";
import { bootId } from "../../../agent/containerizer/supervisor/process-table.ts";
import { endEverything } from "../../e2e/harness.ts";
import { fillAndKill } from "../busy-cluster.ts";
import { storedPath } from "../release-files.ts";

/** Keys, reserved disk space, and what describes this machine. The agent makes them again. */
const EXCLUDED = [
  ...["*-shm", "api-token", "meta/executor-key", "meta/start-*", "meta/log"],
  ...["meta/machine", "meta/pid", "meta/*-port", "meta/dns-address", "meta/gateway"],
];

const release = process.argv[2];
if (release === undefined) throw new Error("give RELEASE");

try {
  const cwd = await fillAndKill(release);
  // These links would point outside the unpacked folder.
  execFileSync("find", ["agent", "-lname", "/*", "-delete"], { cwd });
  const files = ["answers.json", "starts", "control-plane/do", "agent"];
  const excluded = EXCLUDED.map((it) => `--exclude=${it}`);
  const tar = execFileSync("tar", ["-c", ...excluded, ...files], { cwd, maxBuffer: 1e8 });
  // With another boot ID, the agent finds that the machine has restarted, on this machine too.
  const rebooted = tar.toString("latin1").replaceAll(bootId(), randomUUID());
  writeFileSync(
    storedPath(`${release}-cluster.tar`),
    brotliCompressSync(Buffer.from(rebooted, "latin1")),
  );
} finally {
  await endEverything();
}
