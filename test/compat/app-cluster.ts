/**
 * A cluster with a Compose project, volumes, a backup and Slurm arrays, on one machine made of
 * namespaces. Definitions contain absolute paths, so the machine always has its folder at `SITE`.
 */
import { chmodSync } from "node:fs";
import { startDocker } from "../compose/laptop.ts";
import { newFolder, ROOT, says, succeed, type TestProcess, until } from "../e2e/harness.ts";
import { createSwitch, Machine, PATH } from "../workloads/machine.ts";

const SITE = "/var/lib/site";
/** A Slurm job stores the path of `rimrock`, so every release is installed here. */
const INSTALLED = "/opt/rimrock";
/** The images have only our own text files, and get their programs from the machine. */
const BUSYBOX = "/bin/busybox:/bin/busybox:ro, /bin/busybox:/bin/sh:ro";

/** The user's files, which are stored with the cluster. */
const FILES = {
  "shop/Dockerfile": `FROM scratch AS web
COPY version /www/version
WORKDIR /www
CMD ["/bin/busybox", "httpd", "-f", "-p", "8000"]
FROM web AS spare
COPY version /www/spare
`,
  "shop/version": "one\n",
  "shop/compose.yaml": `services:
  web:
    build: {context: ., target: web}
    ports: ["8000:8000"]
    volumes: [${BUSYBOX}, media:/www/media, ./data:/www/data]
    x-rimrock:
      backup:
        schedule: R/2100-01-01T00:00:00Z/P1Y
        repository: ${SITE}/repository
        secrets: {RESTIC_PASSWORD: backup-password}
  worker:
    build: {context: ., target: web}
    volumes: [${BUSYBOX}, media:/media]
  spare:
    build: {context: ., target: spare}
    volumes: [${BUSYBOX}]
    deploy: {replicas: 0}
volumes:
  media:
`,
  "notes.yaml": `kind: service
name: notes
command: exec sleep infinity
cpus: 0.1
volumes: [{name: data, size: 10M}]
`,
  "slurm/job.sh": `#!/bin/sh
#SBATCH --mem=32M --output=%x-%a.out --open-mode=append
echo start
[ $SLURM_ARRAY_TASK_ID = 1 ] || until [ -e finish ]; do sleep 0.2; done
srun sh -c 'echo $GREETING $0 $SLURM_ARRAY_TASK_ID' $1
`,
};

export class AppCluster {
  readonly machine = new Machine("vm", "10.77.0.1");

  /** Starts the control plane, the agent and the commands of the checkout `root` on `folder`. */
  async start(folder: string, root: string = ROOT): Promise<void> {
    const { machine } = this;
    chmodSync(folder, 0o755);
    await machine.boot(newFolder(), { kept: [folder, root] });
    createSwitch(machine.pid, machine.address);
    await machine.sh(`mkdir -p ${SITE} ${INSTALLED}
      mount --bind "${folder}" ${SITE}
      mount --bind "${root}" ${INSTALLED}`);
    machine.write("/etc/hosts", `127.0.0.1 localhost\n${machine.address} ${machine.name}\n`);
    machine.write("/etc/resolv.conf", "");
    machine.write("/etc/machine-id", `${"1".repeat(32)}\n`);
    for (const name of ["rimrock", "rimrock-agent"]) {
      const script = `#!/bin/sh\nexec "${process.execPath}" ${INSTALLED}/agent/bin/${name}.mjs "$@"\n`;
      machine.write(`/usr/local/bin/${name}`, script, 0o755);
    }
    await says(this.#spawn("rimrock start --agents 0 --data cluster"), /Ctrl-C/);
    const agent = this.#spawn(`rimrock-agent --master http://127.0.0.1:5050 \
      --work-dir ${SITE}/agent --ip ${machine.address} --resources 'cpus:4;mem:2048;disk:4096'`);
    await says(agent, /registered as/);
    await this.sh("rimrock slurm install /usr/local/bin");
  }

  /** Runs a script in the cluster's folder, and returns its output. Throws unless it succeeds. */
  async sh(script: string): Promise<string> {
    return (await succeed(this.#spawn(script))).out.join("\n");
  }

  exec(service: string, script: string): Promise<string> {
    return this.sh(`rimrock exec ${service} -- /bin/sh -ec '${script}'`);
  }

  /** `sbatch` stores its environment, so nothing here may inherit that of this process. */
  #spawn(script: string): TestProcess {
    // The machine may also have Slurm's own commands, beside Node.
    const clean = ["env", "-i", "-C", SITE, `PATH=/usr/local/bin:${PATH}`, "HOME=/tmp"];
    return this.machine.start([...clean, "sh", "-ec", script]);
  }
}

/** Returns the folder of a cluster of the checkout `root`, after a power cut. */
export async function fillAndPowerOff(root: string): Promise<string> {
  const [folder, cluster] = [newFolder("/var/lib"), new AppCluster()];
  try {
    await cluster.start(folder, root);
    await startDocker(cluster.machine);
    for (const [path, text] of Object.entries(FILES))
      cluster.machine.write(`${SITE}/${path}`, text);
    await cluster.sh(`printf only-for-tests | rimrock secret set backup-password
      rimrock apply -f shop/compose.yaml --timeout 1m
      rimrock apply -f notes.yaml --timeout 1m`);
    await cluster.exec("notes", "echo note >data/file");
    await cluster.exec(
      "/shop/web",
      `echo first photo >media/file; echo first order >data/file
      chown 70:71 data/file; chmod 640 data/file`,
    );
    await cluster.sh("rimrock volume backup /shop/web");
    await cluster.exec("/shop/web", "echo second photo >media/file; echo second order >data/file");
    await cluster.sh(`cd slurm; export GREETING=hello
      begun=$(sbatch --parsable -J begun --no-requeue --array=1-3%1 job.sh early)
      sbatch -J pending --array=4-8:2 --dependency=afterany:$begun job.sh late`);
    await until(() => cluster.sh("cat slurm/begun-2.out || true").then((it) => it === "start"), {
      what: () => "the array's second task runs",
    });
    await cluster.sh("rimrock volume backups /shop/web --json >backups.json");
  } finally {
    await cluster.machine.dismantle();
  }
  return folder;
}
