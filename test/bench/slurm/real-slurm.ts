/** Debian's Slurm on this machine, with its own folder and ports. */
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { userInfo } from "node:os";
import { join } from "node:path";
import { freePort, newFolder, says, startProcess, succeed, until } from "../../e2e/harness.ts";
import { NODE, type Variables } from "../../e2e/slurm/sessions.ts";

/** What Slurm's guide to high throughput suggests for starting short jobs at once. */
export const TUNED =
  "SchedulerParameters=batch_sched_delay=0,sched_min_interval=0,sched_interval=1";

/** With it, `srun` starts MPICH's programs as one world. */
export const PMI = "MpiDefault=pmi2";
/** With it, tasks are bound to CPUs. */
export const AFFINITY = "TaskPlugin=task/affinity";

export interface SlurmOptions {
  /** Lines for slurm.conf. */
  readonly settings?: readonly string[];
  /** Starts slurmdbd and a MariaDB for it, which `sacct` needs. */
  readonly accounting?: boolean;
}

/** Returns the variables with which a shell uses it. `endEverything` stops it. */
export async function startSlurm(
  nodeCount: number,
  { settings = [], accounting = false }: SlurmOptions = {},
): Promise<Variables> {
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
  const accountingPort = await freePort();
  const accountingSettings = `AccountingStorageType=accounting_storage/slurmdbd
AccountingStorageHost=127.0.0.1
AccountingStoragePort=${accountingPort}
AccountingStoragePass=${at("munge.socket")}
JobAcctGatherType=jobacct_gather/linux
JobAcctGatherFrequency=1`;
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
${accounting ? accountingSettings : ""}
${settings.join("\n")}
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
  if (accounting) await startAccounting(folder, accountingPort, env);
  // A daemon that crashes leaves a core dump in its directory.
  const options = { env, cwd: folder };
  startProcess("/usr/sbin/slurmctld", ["-D"], options);
  for (const name of names) startProcess("/usr/sbin/slurmd", ["-D", "-N", name], options);
  const isIdle = async (): Promise<boolean> => {
    const sinfo = startProcess("sinfo", ["-h", "-o", "%t %D"], { env });
    await sinfo.ended;
    return sinfo.out.join() === `idle ${nodeCount}`;
  };
  await until(isIdle, { what: () => "Slurm's nodes are idle" });
  return env;
}

/** slurmdbd reads its configuration from the folder of slurm.conf. */
async function startAccounting(folder: string, port: number, env: Variables): Promise<void> {
  if (!["slurmdbd", "mariadbd"].every((name) => existsSync(`/usr/sbin/${name}`)))
    throw new Error("Slurm's accounting is missing; apt-get install slurmdbd mariadb-server");
  const at = (name: string): string => join(folder, name);
  const { username } = userInfo();
  const [databasePort, password] = [await freePort(), randomBytes(16).toString("hex")];
  const database = ["--no-defaults", `--datadir=${at("database")}`, `--user=${username}`];
  await succeed(startProcess("mariadb-install-db", [...database, "--skip-test-db"]));
  const grant = `GRANT ALL ON slurm.* TO slurm@'127.0.0.1' IDENTIFIED BY '${password}';\n`;
  writeFileSync(at("database.sql"), grant, { mode: 0o600 });
  const server = startProcess("/usr/sbin/mariadbd", [
    ...database,
    ...["--bind-address=127.0.0.1", `--port=${databasePort}`, `--socket=${at("database.socket")}`],
    ...["--skip-name-resolve", `--init-file=${at("database.sql")}`],
  ]);
  await says(server, /ready for connections/);
  const configuration = `AuthInfo=socket=${at("munge.socket")}
DbdHost=localhost
DbdPort=${port}
SlurmUser=${username}
PidFile=${at("accounting.pid")}
StorageType=accounting_storage/mysql
StorageHost=127.0.0.1
StoragePort=${databasePort}
StorageUser=slurm
StoragePass=${password}
StorageLoc=slurm
`;
  writeFileSync(at("slurmdbd.conf"), configuration, { mode: 0o600 });
  await says(
    startProcess("/usr/sbin/slurmdbd", ["-D"], { env, cwd: folder }),
    /slurmdbd version .* started/,
  );
}
