/** Debian's Slurm on this machine, with its own folder and ports, and without accounting. */
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { userInfo } from "node:os";
import { join } from "node:path";
import { freePort, newFolder, startProcess, until } from "../../e2e/harness.ts";
import { NODE, type Variables } from "../../e2e/slurm/sessions.ts";

/** What Slurm's guide to high throughput suggests for starting short jobs at once. */
export const TUNED =
  "SchedulerParameters=batch_sched_delay=0,sched_min_interval=0,sched_interval=1";

/** Returns the variables with which a shell uses it. `endEverything` stops it. */
export async function startSlurm(nodeCount: number, settings = ""): Promise<Variables> {
  if (!["munged", "slurmctld", "slurmd"].every((name) => existsSync(`/usr/sbin/${name}`)))
    throw new Error("Slurm is missing; apt-get install munge slurmctld slurmd slurm-client");
  const folder = newFolder();
  const at = (name: string): string => join(folder, name);
  const names = Array.from({ length: nodeCount }, (_, index) => `n${index}`);
  const nodes: string[] = [];
  for (const name of names) {
    mkdirSync(at(name));
    const place = `NodeHostname=localhost NodeAddr=127.0.0.1 Port=${await freePort()}`;
    nodes.push(`NodeName=${name} ${place} CPUs=${NODE.cpus} RealMemory=${NODE.mem}`);
  }
  const { username } = userInfo();
  const configuration = `ClusterName=peer
SlurmctldHost=localhost(127.0.0.1)
SlurmctldPort=${await freePort()}
SlurmUser=${username}
SlurmdUser=${username}
AuthInfo=socket=${at("munge.socket")}
StateSaveLocation=${at("state")}
SlurmdSpoolDir=${at("%n")}
SlurmctldPidFile=${at("controller.pid")}
SlurmdPidFile=${at("%n.pid")}
SlurmdParameters=config_overrides
ProctrackType=proctrack/linuxproc
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
${settings}
${nodes.join("\n")}
PartitionName=all Nodes=ALL Default=YES
`;
  writeFileSync(at("slurm.conf"), configuration);
  // No cgroup feature is enabled, but the plugin for v2 would still ask systemd for a cgroup.
  writeFileSync(at("cgroup.conf"), "CgroupPlugin=cgroup/v1\n");
  writeFileSync(at("munge.key"), randomBytes(128), { mode: 0o600 });
  const files = ["socket", "key-file", "pid-file", "seed-file"].map(
    (name) => `--${name}=${at(`munge.${name.replace("-file", "")}`)}`,
  );
  startProcess("/usr/sbin/munged", ["--foreground", "--force", ...files]);
  await until(() => existsSync(at("munge.socket")), { what: () => "munged listens" });
  const env = { SLURM_CONF: at("slurm.conf") };
  startProcess("/usr/sbin/slurmctld", ["-D"], { env });
  for (const name of names) startProcess("/usr/sbin/slurmd", ["-D", "-N", name], { env });
  const isIdle = async (): Promise<boolean> => {
    const sinfo = startProcess("sinfo", ["-h", "-o", "%t %D"], { env });
    await sinfo.ended;
    return sinfo.out.join() === `idle ${nodeCount}`;
  };
  await until(isIdle, { what: () => "Slurm's nodes are idle" });
  return env;
}
