/**
 * `node test/support/run.mjs compat/record-format FORMAT COMMIT`: fills a cluster of that commit,
 * kills it, and keeps its databases and its last answers in `releases/format-FORMAT.tar.br`.
 */
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { brotliCompressSync } from "node:zlib";
import { unpackCommit } from "../../bench/earlier-commit.ts";
import { PaperFleet } from "../../bench/paper-agents/fleet.ts";
import { startBatch } from "../../e2e/batch.ts";
import { endEverything, ROOT, rimrock, startCluster, succeed, until } from "../../e2e/harness.ts";

const [format, commit] = [Number(process.argv[2]), process.argv[3]];
if (!Number.isInteger(format) || commit === undefined) throw new Error("give FORMAT and COMMIT");

/** With the first format that has each. */
const PATHS = {
  "/tasks?order=asc": 2,
  "/slaves": 2,
  "/weights": 2,
  "/quota": 2,
  "/audit": 2,
  "/secrets": 4,
  "/history/tasks": 5,
  "/events/search?types=task": 5,
  "/services/definition?id=web": 6,
  "/services/service?id=shop/api": 8,
  "/services/service?id=shop/db": 8,
  "/services/versions?id=shop/api": 8,
  "/services/deployments": 8,
  "/v2/apps/shop/db": 8,
  "/jobs/job?name=extract": 8,
  "/jobs/job?name=report": 8,
  "/jobs/job?name=yearly": 8,
  "/runs": 8,
  "/hooks": 8,
};

const WITH_DISK = "cpus:4;mem:1024;disk:1000;ports:[31000-31099]";

const root = unpackCommit(commit);
try {
  await succeed(rimrock(["--version"], { root }));
  const { url, dataDir, pid, pidOf } = await startCluster({ agents: 0, root });
  await fill(url, dataDir);
  const answers: Record<string, unknown> = {};
  for (const [path, since] of Object.entries(PATHS))
    if (format >= since) answers[path] = JSON.parse(await ask(`${url}${path}`));
  writeFileSync(join(dataDir, "answers.json"), JSON.stringify(answers));
  for (const victim of [pid, pidOf("control-plane")]) if (victim) process.kill(victim, "SIGKILL");
  const files = ["answers.json", "control-plane/do"];
  const tar = execFileSync("tar", ["-c", "--exclude=*-shm", ...files], {
    cwd: dataDir,
    maxBuffer: 1e8,
  });
  writeFileSync(
    join(ROOT, `test/compat/releases/format-${format}.tar.br`),
    brotliCompressSync(tar),
  );
} finally {
  await endEverything();
}
// The framework and the agents would try to connect for ever.
process.exit(0);

async function fill(url: string, dataDir: string): Promise<void> {
  await ask(`${url}/weights`, [{ role: "web", weight: 3 }], "PUT");
  const guarantee = [{ name: "cpus", type: "SCALAR", scalar: { value: 1 } }];
  await ask(`${url}/quota`, { role: "web", guarantee, force: true });
  if (format >= 4) {
    const file = join(dataDir, "value");
    writeFileSync(file, "kept");
    await succeed(rimrock(["secret", "set", "db", "--from-file", file, "--master", url], { root }));
  }
  await new PaperFleet(url).add({
    agents: 2,
    resources: format >= 8 ? WITH_DISK : "cpus:4;mem:1024",
  });
  if (format >= 6) await ask(`${url}/services`, { id: "web", cmd: "sleep 1000", instances: 0 });
  const commands = { ended: "sleep 0.1", long: "sleep 1000", längér: "sleep 2000" };
  await startBatch(url, new Map(Object.entries(commands))).untilAllRun();
  await until(async () => (await ask(`${url}/frameworks`)).includes('"completed_tasks":[{'), {
    what: () => "a task is completed",
  });
  if (format >= 8) await addWorkloads(url);
}

/** Nothing here depends on the clock, so the responses stay the same for years. */
async function addWorkloads(url: string): Promise<void> {
  const untilShown = (path: string, text: string) =>
    until(async () => (await ask(url + path)).includes(text), { what: () => `${path}: ${text}` });
  const small = { cpus: 0.1, mem: 32 };
  const service = { ...small, cmd: "sleep 1000", rimrock: { proofSeconds: 0, drainSeconds: 0 } };
  const volumes = [{ containerPath: "data", mode: "RW", persistent: { size: 10 } }];
  for (const definition of [
    { ...service, id: "shop/db", container: { type: "MESOS", volumes } },
    { ...service, id: "shop/api", instances: 2 },
    { ...service, id: "shop/api", instances: 2, env: { VERSION: "2" } },
  ]) {
    const { deployment } = JSON.parse(await ask(`${url}/services`, definition));
    await untilShown(`/services/deployments/${deployment.id}`, '"state":"succeeded"');
  }

  const job = { ...small, cmd: "sleep 0.1" };
  await ask(`${url}/jobs`, [
    { ...job, name: "extract" },
    { ...job, name: "report", parents: ["extract"] },
    { ...job, name: "yearly", schedule: "R/2100-01-01T00:00:00Z/P1Y" },
  ]);
  await ask(`${url}/jobs/run?name=extract`, {});
  await untilShown("/jobs/job?name=report", '"succeeded":1');

  for (const [command, state] of [
    ["sleep 0.1", "FINISHED"],
    ["sleep 1000", "RUNNING"],
  ]) {
    const { id } = JSON.parse(await ask(`${url}/runs`, { ...small, command }));
    await untilShown(`/runs/${id}`, `"state":"TASK_${state}"`);
  }

  // No test marks an agent gone, so nothing is ever sent.
  await ask(`${url}/hooks`, { name: "ops", url: "https://hooks.invalid/", types: ["agent.gone"] });
}

async function ask(url: string, body?: object, method = body ? "POST" : "GET"): Promise<string> {
  const headers = { "Content-Type": "application/json" };
  const answer = await fetch(url, { method, headers, body: JSON.stringify(body) });
  if (!answer.ok) throw new Error(`${url}: ${answer.status} ${await answer.text()}`);
  return await answer.text();
}
