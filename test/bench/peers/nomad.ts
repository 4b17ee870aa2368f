/** A Nomad server and a Nomad client with `raw_exec`, as two processes. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { newFolder, startProcess, type TestProcess, textOf, until } from "../../e2e/harness.ts";
import {
  type Driver,
  type HttpsServer,
  responds,
  TASK_MEMORY_MB,
  TASKS_MAX,
  UPDATE_SHARE,
} from "./driver.ts";
import { requireOnlyLoopback } from "./isolation.ts";

const SERVER_URL = "http://127.0.0.1:4646";
const API = `${SERVER_URL}/v1`;
const TASK_MHZ = 100;

const COMMON = `
bind_addr = "127.0.0.1"
advertise {
  http = "127.0.0.1"
  rpc = "127.0.0.1"
  serf = "127.0.0.1"
}
log_level = "WARN"
disable_update_check = true
disable_anonymous_signature = true
consul {
  auto_advertise = false
  server_auto_join = false
  client_auto_join = false
}
vault { enabled = false }
plugin "docker" {
  config { endpoint = "unix:///run/no-docker.sock" }
}`;

const SERVER = `
server {
  enabled = true
  bootstrap_expect = 1
}`;

/** The allowlist also excludes probes that a later version adds. */
const CLIENT = `
ports { http = 5656 }
client {
  enabled = true
  servers = ["127.0.0.1:4647"]
  network_interface = "lo"
  cpu_total_compute = ${TASKS_MAX * TASK_MHZ}
  memory_total_mb = ${TASKS_MAX * TASK_MEMORY_MB}
  # Rimrock does not delete the directories of finished tasks during the benchmark either.
  gc_max_allocs = ${TASKS_MAX}
  gc_disk_usage_threshold = 99
  options {
    "driver.allowlist" = "raw_exec"
    "fingerprint.allowlist" = "arch,cgroup,cpu,host,memory,network,nomad,signal,storage"
    "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"
  }
}
plugin "raw_exec" {
  config { enabled = true }
}`;

interface Summary {
  readonly Summary: { readonly main: { readonly Complete: number; readonly Failed: number } };
}

interface Deployment {
  readonly JobSpecModifyIndex: number;
  readonly TaskGroups: { readonly main: { HealthyAllocs: number; UnhealthyAllocs: number } };
}

export class NomadDriver implements Driver {
  readonly url = SERVER_URL;
  readonly #executable: string;
  readonly #folder = newFolder();
  #server: TestProcess | undefined;
  #jobs = 0;

  readonly cli = {
    help: (): TestProcess => this.#nomad(["--help"]),
    listNodes: (): TestProcess => this.#nomad(["node", "status"]),
    // Go reads this file in addition to the host's directory of certificates.
    listNodesOverHttps: ({ url, caFile }: HttpsServer): TestProcess =>
      this.#nomad(["node", "status"], { NOMAD_ADDR: url, SSL_CERT_FILE: caFile }),
    detachedRun: (command: string): TestProcess => {
      const file = join(this.#folder, "job.json");
      writeFileSync(file, JSON.stringify(batchJob(`run-${this.#jobs++}`, command, 1)));
      return this.#nomad(["job", "run", "-detach", "-json", file]);
    },
  };

  constructor(executable: string) {
    this.#executable = executable;
  }

  async start(): Promise<void> {
    await this.#startServer();
    // A client that registers before the server has its signing key waits 15 s or more to retry.
    const keys = async () => (await (await call("/operator/keyring/keys", {})).json()) as unknown[];
    await until(async () => (await keys()).length > 0, { what: () => "Nomad has a key" });
    this.#agent("client", CLIENT);
  }

  async run(command: string, copies: number): Promise<void> {
    const id = `run-${this.#jobs++}`;
    await submit(batchJob(id, command, copies));
    await watch<Summary>(`/job/${id}/summary`, ({ Summary: { main } }) => {
      if (main.Failed > 0) throw new Error(`${main.Failed} tasks of job ${id} failed`);
      return main.Complete === copies;
    });
  }

  async deploy(command: string, instances: number): Promise<void> {
    const index = await submit(serviceJob(command, instances));
    await watch<Deployment | null>("/job/service/deployment", (deployment) => {
      if (deployment?.JobSpecModifyIndex !== index) return false;
      const { HealthyAllocs, UnhealthyAllocs } = deployment.TaskGroups.main;
      if (UnhealthyAllocs > 0) throw new Error(`${UnhealthyAllocs} instances are unhealthy`);
      return HealthyAllocs === instances;
    });
  }

  /** Restarts the server at once, as a service manager could. */
  async crashServer(): Promise<void> {
    this.#server?.child.kill("SIGKILL");
    await this.#server?.ended;
    await this.#startServer();
    await until(() => responds(`${API}/job/service`), { what: () => "Nomad responds" });
  }

  controlPlanePids(): readonly number[] {
    return this.#server ? [this.#server.pid] : [];
  }

  /** Polls for the election, because Nomad retries a request that came too early only slowly. */
  async #startServer(): Promise<void> {
    const server = this.#agent("server", SERVER);
    this.#server = server;
    const url = `${API}/status/leader?stale`;
    await until(async () => (await responds(url)) && (await (await fetch(url)).json()) !== "", {
      what: () => `Nomad has a leader; it says:\n${textOf(server)}`,
      unless: () => server.child.exitCode !== null,
    });
  }

  #agent(name: string, settings: string): TestProcess {
    const file = join(this.#folder, `${name}.hcl`);
    writeFileSync(file, `data_dir = "${join(this.#folder, name)}"${COMMON}${settings}\n`);
    const agent = this.#nomad(["agent", "-config", file]);
    void agent.ended.then((end) => {
      if (end !== "SIGKILL") throw new Error(`Nomad's ${name} exited:\n${textOf(agent)}`);
    });
    return agent;
  }

  /** The only place that starts Nomad. */
  #nomad(args: readonly string[], env: Readonly<Record<string, string>> = {}): TestProcess {
    requireOnlyLoopback();
    return startProcess(this.#executable, args, { env: { ...env, CHECKPOINT_DISABLE: "1" } });
  }
}

function batchJob(id: string, command: string, copies: number): object {
  return job({ ID: id, Type: "batch" }, command, {
    Count: copies,
    RestartPolicy: { Attempts: 0, Mode: "fail" },
    ReschedulePolicy: { Attempts: 0, Unlimited: false },
  });
}

function serviceJob(command: string, instances: number): object {
  const MaxParallel = Math.max(1, Math.floor(instances * UPDATE_SHARE));
  return job({ ID: "service", Type: "service" }, command, {
    Count: instances,
    RestartPolicy: { Attempts: 100, Delay: 0, Mode: "delay" },
    Update: { MaxParallel, HealthCheck: "task_states", MinHealthyTime: 0 },
  });
}

function job(fields: object, command: string, group: object): object {
  const task = {
    Name: "main",
    Driver: "raw_exec",
    Config: { command: "/bin/sh", args: ["-c", command] },
    Resources: { CPU: TASK_MHZ, MemoryMB: TASK_MEMORY_MB },
    LogConfig: { MaxFiles: 1, MaxFileSizeMB: 1 },
  };
  const main = { Name: "main", EphemeralDisk: { SizeMB: 10 }, Tasks: [task], ...group };
  return { Job: { ...fields, TaskGroups: [main] } };
}

/** Returns the index of the job's new version. */
async function submit(body: object): Promise<number> {
  const response = await call("/jobs", { method: "POST", body: JSON.stringify(body) });
  return ((await response.json()) as { JobModifyIndex: number }).JobModifyIndex;
}

/** Uses blocking queries, which return as soon as the object changes. */
async function watch<T>(path: string, isDone: (value: T) => boolean): Promise<void> {
  for (let index = "0"; ;) {
    const response = await call(`${path}?index=${index}`, {});
    if (isDone((await response.json()) as T)) return;
    index = response.headers.get("X-Nomad-Index") ?? index;
  }
}

async function call(path: string, init: RequestInit): Promise<Response> {
  const response = await fetch(`${API}${path}`, init);
  if (!response.ok) throw new Error(`${path}: ${response.status} ${await response.text()}`);
  return response;
}
