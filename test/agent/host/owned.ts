/** What a task running as its image's user must be able to do, in both containerizers. */
import { execFileSync } from "node:child_process";
import { mkdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import type { FakeMaster } from "./fake-master.ts";

/** Covers its sandbox, its volume, and a fetched folder that only the owner may read. */
export const WRITES_EVERYWHERE =
  "id -u; cd $MESOS_SANDBOX && echo x >here && echo x >data/rows && echo x >folder/more && " +
  "cat folder/secret >/dev/null && echo stored";

export function ownerOf(path: string): number {
  return statSync(path).uid;
}

/** An archive with `folder/secret`, both for their owner alone. */
export function archiveFor(workDirectory: string): string {
  const from = `${workDirectory}-made`;
  mkdirSync(join(from, "folder"), { recursive: true, mode: 0o700 });
  writeFileSync(join(from, "folder/secret"), "for one alone", { mode: 0o600 });
  const archive = join(from, "folder.tar");
  execFileSync("tar", ["-C", from, "-cf", archive, "folder"]);
  return archive;
}

/** Creates a persistent volume at `data`. */
export function volumeOf(master: FakeMaster, mode: mesos.VolumeMode = "RW"): mesos.Resource {
  const resource: mesos.Resource = {
    ...{ name: "disk", type: "SCALAR", scalar: { value: 8 } },
    reservations: [{ type: "STATIC", role: "r" }],
    disk: { persistence: { id: "v" }, volume: { mode, container_path: "data" } },
  };
  master.send({
    type: "APPLY_OPERATION",
    apply_operation: {
      ...{ operation_uuid: new Uint8Array(16), info: { type: "CREATE" } },
      resources: [resource],
    },
  });
  return resource;
}

/** A group of one task, which has its executor's `volume` at `mine`, as Mesos has it for pods. */
export function runWithGroupVolume(
  master: FakeMaster,
  volume: mesos.Resource,
  { value, image }: { readonly value: string; readonly image?: mesos.Image },
): void {
  const mine: mesos.Volume = {
    ...{ mode: "RW", container_path: "mine" },
    source: { type: "SANDBOX_PATH", sandbox_path: { type: "PARENT", path: "data" } },
  };
  const amounts = { cpus: 0.1, mem: 32 };
  const task: mesos.TaskInfo = {
    ...{ name: "t", task_id: { value: "t" }, agent_id: { value: "test-S0" }, command: { value } },
    resources: Object.entries(amounts).map(([name, amount]) => ({
      ...{ name, type: "SCALAR", scalar: { value: amount } },
    })),
    container: { type: "MESOS", volumes: [mine], ...(image && { mesos: { image } }) },
  };
  const executor: mesos.ExecutorInfo = {
    ...{ type: "DEFAULT", executor_id: { value: "e" }, resources: [volume] },
  };
  const framework = { id: { value: "f1" }, user: "root", name: "f1" };
  master.send({
    type: "RUN_TASK_GROUP",
    run_task_group: { framework, executor, task_group: { tasks: [task] } },
  });
}
