/**
 * `node test/support/run.mjs compat/record-cluster RELEASE`: runs `busy-cluster.ts` on the stored
 * bundles of that release, and keeps its folder in `releases/RELEASE-cluster.tar.br`.
 * With `RELEASE apps`, it runs `app-cluster.ts` on that commit, for `RELEASE-apps.tar.br`.
 */
import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { brotliCompressSync } from "node:zlib";
import { bootId } from "../../../agent/containerizer/supervisor/process-table.ts";
import { unpackCommit } from "../../bench/earlier-commit.ts";
import { endEverything } from "../../e2e/harness.ts";
import { fillAndPowerOff } from "../app-cluster.ts";
import { fillAndKill } from "../busy-cluster.ts";
import { storedPath } from "../release-files.ts";

/** Keys, reserved disk space, and what describes this machine. The agent makes them again. */
const EXCLUDED = [
  ...["*-shm", "api-token", "meta/executor-key", "meta/start-*", "meta/log"],
  ...["meta/machine", "meta/pid", "meta/*-port", "meta/dns-address", "meta/gateway"],
];
/** The cluster's own `root-secret` stays, because it decrypts the backup's password. */
const EXCLUDED_FROM_APPS = [
  "meta/wireguard.key",
  "cluster/admin-token",
  "cluster/logs",
  "cluster/processes.json",
  "workerd.sh",
];

const [release, kind = "cluster"] = process.argv.slice(2);
if (release === undefined || !["cluster", "apps"].includes(kind))
  throw new Error("give RELEASE, or RELEASE apps");

try {
  const tar = await (kind === "apps" ? recordApps(release) : recordBusyCluster(release));
  writeFileSync(storedPath(`${release}-${kind}.tar`), brotliCompressSync(tar));
} finally {
  await endEverything();
}

async function recordBusyCluster(release: string): Promise<Buffer> {
  const cwd = await fillAndKill(release);
  // These links would point outside the unpacked folder.
  execFileSync("find", ["agent", "-lname", "/*", "-delete"], { cwd });
  const tar = archive(cwd, ["answers.json", "starts", "control-plane/do", "agent"], EXCLUDED);
  // With another boot ID, the agent finds that the machine has restarted, on this machine too.
  return Buffer.from(tar.toString("latin1").replaceAll(bootId(), randomUUID()), "latin1");
}

async function recordApps(release: string): Promise<Buffer> {
  const cwd = await fillAndPowerOff(unpackCommit(release));
  return archive(cwd, ["."], [...EXCLUDED, ...EXCLUDED_FROM_APPS]);
}

function archive(cwd: string, files: readonly string[], excluded: readonly string[]): Buffer {
  const flags = ["--numeric-owner", ...excluded.map((it) => `--exclude=${it}`)];
  return execFileSync("tar", ["-c", ...flags, ...files], { cwd, maxBuffer: 1e8 });
}
