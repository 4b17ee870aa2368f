/** What Slurm's commands show, on a scripted master whose jobs have any age and usage. */
import { userInfo } from "node:os";
import { expect, test } from "vitest";
import { strftime } from "../../../agent/cli/commands/slurm/style.ts";
import { FakeCli } from "./fake-cli.ts";

const ago = (seconds: number): string => new Date(Date.now() - seconds * 1_000).toISOString();
const { username, uid } = userInfo();

function job(number: number, endedAgo: number | undefined, more: object = {}, labels = {}) {
  const own = { cpus: 2, mem: 1_536, tasks: 1, output: "out", ...labels };
  return {
    ...{ id: `job-${number}`, number, name: "job", role: "lab", user: username, instances: 1 },
    ...{ state: endedAgo ? "FAILED" : "WAITING", counts: { RUNNING: 0, KILLED: 0 } },
    ...{ created: ago(5_000), ended: endedAgo && ago(endedAgo), ...more },
    labels: Object.fromEntries(Object.entries(own).map(([key, it]) => [`slurm.${key}`, `${it}`])),
  };
}

function task(id: string, endedAgo: number, exitCode: number, message: string, hostname = "n0") {
  const ended = ago(endedAgo);
  const started = new Date(Date.parse(ended) - 100_000).toISOString();
  return { id, state: "TASK_FAILED", agent: { hostname }, started, ended, exitCode, message };
}

const RUNS = [
  job(1, 400, { timeLimitSeconds: 600 }, { qos: "high", wckey: "key", constraint: "ssd&ib" }),
  job(2, 200, { timeLimitSeconds: 7_200 }),
  job(3, 200, { instances: 2, gang: {} }, { cpus: 4 }),
  job(4, undefined, { timeLimitSeconds: 3_600 }, { partition: "p,q" }),
  job(5, undefined, { after: ["job-4"], timeLimitSeconds: 540 }, { dependency: "afterok:2:4" }),
];
const TASKS: Record<string, readonly object[]> = {
  "job-1": [task("job-1", 400, 140, "Command exited with status 140")],
  "job-2": [task("job-2", 200, 137, "Command terminated with signal Killed", "n1")],
  "job-3": ["n0", "n1"].map((it) => task(`job-3.${it}`, 200, 1, "exited with status 1", it)),
};
const USED = [
  { id: "job-1", used: { cpu_seconds: 50.25, mem_peak: 384.25 } },
  { id: "job-3.n0", used: { cpu_seconds: 3_000, mem_peak: 100 } },
  { id: "job-3.n1", used: { cpu_seconds: 1_000, mem_peak: 300 } },
];
const AGENTS = [
  { name: "a", used: 0 },
  { name: "b", used: 1 },
  { name: "c", used: 1, drain_info: { state: "DRAINING", config: {} } },
  { name: "d", used: 0, active: false },
].map(({ name, used, ...more }) => {
  const cpus = (value: number) => [{ name: "cpus", type: "SCALAR", scalar: { value } }];
  const agent_info = { id: { value: name }, hostname: name, resources: cpus(4) };
  return { agent_info, active: true, version: "1", allocated_resources: cpus(used), ...more };
});

function respond({ pathname, searchParams }: URL, runs: typeof RUNS): object {
  const [, id] = /^\/runs\/(.*)\/instances$/.exec(pathname) ?? [];
  const earlierTasks = id === "job-2" ? [task("old", 1_000, 143, "")] : [];
  const instances = TASKS[`${id}`]?.map((it) => ({ state: "FAILED", tasks: [it], earlierTasks }));
  if (id) return { instances: instances ?? [], frameworkId: "F" };
  if (pathname === "/runs")
    return {
      runs: runs.filter((it) => `${it.number}` === (searchParams.get("number") ?? `${it.number}`)),
    };
  if (pathname === "/runs/queue")
    return { runs: [{ id: "job-4", expectedStart: "2040-01-02T03:04:05" }] };
  if (pathname === "/history/tasks") return { tasks: USED };
  if (pathname === "/whoami") return { kind: "token", roles: ["lab", "a-long-role-name"] };
  return pathname === "/api/v1" ? { type: "GET_AGENTS", get_agents: { agents: AGENTS } } : {};
}

async function slurm(line: string, environment = {}, runs = RUNS) {
  const cli = new FakeCli();
  const paths: string[] = [];
  cli.environment = environment;
  cli.master.other = (request) => {
    paths.push(new URL(request.url).pathname);
    // Like release 0.2.0.
    if (paths.at(-1) === "/runs/people") return new Response("No such run.", { status: 404 });
    if (paths.at(-1) === "/fleets") return new Response("Not found.", { status: 404 });
    return Response.json(respond(new URL(request.url), runs));
  };
  const code = await cli.run("slurm", "exec", "--", ...line.split(" "));
  return { code, paths, err: cli.err, out: cli.out, words: cli.out.trim().split(/\s+/).join(" ") };
}

const SACCT = "sacct -nP -S now-1day";

test.for([
  ["squeue", "-t all -O"],
  ["squeue", "--steps -O"],
  ["sinfo", "-O"],
  ["sinfo", "-n none -O"],
  ["sacct", "-S now-1day -o"],
  ["sshare", "-o"],
] as const)("%s %s shows each of its fields", async ([tool, options]) => {
  const names = (await slurm(`${tool} --helpformat`)).words
    .split(" ")
    .filter((it) => it[0] !== "%");
  const wide = names.map((name) => name + (options.endsWith("O") ? ":99" : "%99"));
  const { code, out } = await slurm(`${tool} ${options} ${wide}`);
  expect([code, names.length > 10]).toEqual([0, true]);
  expect(out).not.toMatch(/undefined|NaN|Infinity|Invalid/);
});

test.for([
  ["squeue -h -t all -o %i", "4 5 2 3"],
  ["squeue -h -j 1,2 -t all -o %i", "2"],
  ["squeue -h -t all -o %i -S -l,i", "3 2 4 5"],
  ["squeue -h -t all -o %i -w n1 --sort=-i", "3 2"],
  ["squeue -h -o %i -R maintenance", ""],
  ["squeue -h -o %i -L matlab", ""],
  ["squeue -h -o %i -q high", ""],
  [`squeue -h -o %i -q normal --user=${uid}`, "4 5"],
  ["squeue -h -o %i:%P --priority", "4:p 4:q 5:all"],
  ["squeue -h --start -o %i,%S,%E", "4,2040-01-02T03:04:05,(null) 5,N/A,afterok:4(unfulfilled)"],
  ["squeue -h -j 4 -o %m", "1.50G"],
  ["squeue -h -j 4 -o %m --noconvert", "1536M"],
  [`${SACCT} -o JobID,ExitCode -j 1,2`, "1|140:0 2|0:9"],
  [
    `${SACCT} -o JobID,MaxRSS,TotalCPU,CPUTime,ReqMem -j 1`,
    "1||00:50.250|00:03:20|1.50G 1.batch|393472K|00:50.250|00:03:20|",
  ],
  [`${SACCT} -o MaxRSS,MaxRSSNode,AveRSS,TotalCPU,ReqMem -j 3 -X`, "300M|n1|200M|01:06:40|3G"],
  [`${SACCT} -o jobid,maxrss --units=g -j 1.batch`, "1.batch|0.38G"],
  [`${SACCT} -o job,stat -j 2 -D --delimiter=;`, "2;REQUEUED 2;FAILED"],
  [`${SACCT} -o JobID -q high -W key -C ib,ssd`, "1"],
  [`${SACCT} -o JobID -C ssd,nvme`, ""],
  [`${SACCT} -o JobID -N n1 -i 1`, "2"],
  [`${SACCT} -o JobID -I 3-8`, "3"],
  [`${SACCT} -o JobID -k 10 -K 60`, "1 4"],
  [`${SACCT} -o JobID -R Dependency`, "5"],
  [`${SACCT} -o JobID -c --account=lab`, "1 2 3"],
  [`${SACCT} -o JobID -x 7`, ""],
  [`${SACCT} -o JobID -g no-such-group`, ""],
  ["sinfo -h -o %n:%t:%E", "a:idle:none b:mix:none c:drng:draining d:down:inactive"],
  ["sinfo -h -s", "all* up infinite 2/1/1/4 a,b,c,d"],
  ["sinfo -h -o %N -t ALLOC", "b,c"],
  ["sinfo -h -o %N -t idle,mix&drain", "a,c"],
  ["sinfo -h -o %N -R", "c,d"],
  ["sinfo -h -o %N -R -r", "c"],
  ["sinfo -h -o %N -d -N", "d"],
  ["sinfo -h -o %N -N -S -N", "d c b a"],
  ["sinfo -h -t maint", "all* up infinite 0 n/a"],
  ["scontrol show hostlistsorted n10,n09,m,n[07-08]", "m,n[07-10]"],
  ["scontrol show hostlist n9,n10,n011", "n[9,10,011]"],
  [`sacctmgr -n -s list user ${username} format=account%256`, "lab a-long-role-name"],
  ["sacctmgr -n -s list user someone-else format=account", ""],
  ["sacctmgr -nP show assoc where account=lab format=account,qos,maxwall", "lab|normal|"],
  ["sshare -nP -U -A lab -o Account,User,FairShare", `lab|${username}|`],
] as const)("%s", async ([line, words]) => {
  expect(await slurm(line)).toMatchObject({ code: 0, err: "", words });
});

test.for([
  ["squeue -j 1", "Invalid job id specified"],
  ["scontrol show job 1", "use: sacct -j 1"],
  ["scontrol show node a,z", "Node z not found"],
  ["squeue -O nothing", 'Invalid field requested: "nothing"'],
  ["squeue -S 9", "Invalid format specification"],
  ["squeue -i 0", "invalid --iterate"],
  ["squeue -M other", "--clusters supports only"],
  ["sinfo -t busy", "Bad state string"],
  ["sacct --units=X", "invalid --units"],
  ["sacct -i many", "invalid --nnodes"],
  ["sacctmgr add user x", "rimrock role"],
  ["scancel -v", "No job identification"],
  ["seff", "specify a job"],
] as const)("%s is rejected", async ([line, message]) => {
  expect(await slurm(line)).toMatchObject({ code: 1, err: expect.stringContaining(message) });
});

test("a job's state costs no look at its usage or at the queue", async () => {
  const paths = [...(await slurm(SACCT)).paths, ...(await slurm("squeue")).paths];
  expect(paths.filter((path) => !/^\/runs(?:\/.*\/instances)?$/.test(path))).toEqual([]);
});

test("usage that was not measured is not shown as zero", async () => {
  const { words, err } = await slurm(`${SACCT} -X -j 2 -o JobID,MaxRSS,TotalCPU`);
  expect([words, err]).toEqual(["2||", expect.stringContaining("job 2 was not fully measured")]);
  expect((await slurm("seff 2")).out).toContain("Memory Utilized: not measured");
});

test("seff compares a job's usage with its request", async () => {
  expect((await slurm("seff 1")).out.split("\n").slice(3)).toEqual([
    ...["State: FAILED (exit code 140)", "Cores: 2", "CPU Utilized: 00:00:50"],
    ...["CPU Efficiency: 25.13% of 00:03:20 core-walltime", "Job Wall-clock time: 00:01:40"],
    ...["Memory Utilized: 384.25 MB", "Memory Efficiency: 25.02% of 1.50 GB", ""],
  ]);
});

test("variables stand for options that are absent", async () => {
  const variables = { SQUEUE_STATES: "F", SQUEUE_FORMAT2: "JobID", SQUEUE_SORT: "-i" };
  expect((await slurm("squeue -h", variables)).words).toBe("3 2");
  const start = await slurm("squeue -h -t PD -o %S", { ...variables, SLURM_TIME_FORMAT: "%y%j" });
  expect(start.words).toBe("N/A 40002");
  expect((await slurm("squeue -h -j4 -o %S", { SLURM_TIME_FORMAT: "relative" })).words).toBe(
    "2 Jan 2040",
  );
  const ms = new Date(2030, 4, 6, 0, 5).getTime();
  expect(strftime("%c|%A %B %-d %I%p %% %Q", ms)).toBe(
    "Mon May  6 00:05:00 2030|Monday May 6 12AM % %Q",
  );
});

test("--json has Slurm's keys, with numbers and nulls", async () => {
  const { jobs } = JSON.parse((await slurm("squeue --json -j 4")).out);
  expect(jobs).toMatchObject([
    { job_id: 4, job_state: "PENDING", time_limit: 60, end_time: 0, array_task_id: null },
  ]);
  expect((await slurm("sacct --yaml -j 1")).out).toContain("return_code: 140");
  expect(JSON.parse((await slurm("sinfo --json -n b")).out).nodes).toMatchObject([
    { name: "b", state: "mixed", alloc_cpus: 1 },
  ]);
});

test("the ID of an array's task does not name a job that is not an array", async () => {
  expect((await slurm("scancel 4_1")).paths).toEqual(["/runs"]);
  expect((await slurm(`${SACCT} -j 1_1,2 -o JobID`)).words).toBe("2");
  expect((await slurm("scontrol show job 4_1")).err).toContain("Invalid job id specified");
});

test.for(["squeue -j 9", "sacct -j 9", "scancel 9"])(
  "%s asks only for that job, even if there is none",
  async (line) => expect((await slurm(line)).paths).toEqual(["/runs"]),
);

test("squeue shows an exit code with its signal, and as one number in JSON", async () => {
  expect((await slurm("squeue -h -t all -j 3 -O exit_code")).words).toBe("1:0");
  expect(JSON.parse((await slurm("squeue -j 3 --json")).out).jobs[0].exit_code).toBe(256);
});

test.for(["many", "1-9"])("the array label %s of one run spoils no list", async (array) => {
  const runs = [job(4, undefined), job(6, undefined, { instances: 2 }, { array })];
  expect((await slurm("squeue -h -o %i", {}, runs)).words).toBe("4 6_[1-2]");
});
