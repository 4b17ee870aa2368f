/** How Slurm's commands read options and notations. test/e2e/slurm/ runs them. */
import { expect, test } from "vitest";
import {
  directivesOf,
  parseLine,
  withUnixLines,
} from "../../../agent/cli/commands/slurm/arguments.ts";
import { exportedVariables } from "../../../agent/cli/commands/slurm/environment.ts";
import { SBATCH } from "../../../agent/cli/commands/slurm/job-options.ts";
import { runNameOf } from "../../../agent/cli/commands/slurm/labels.ts";
import { needsMachine, shapeOf } from "../../../agent/cli/commands/slurm/shape.ts";
import * as values from "../../../agent/cli/commands/slurm/values.ts";
import { isTaskName } from "../../../worker/sdk/run-task.ts";

const MACHINE = { cpus: 32, mem: 60_000, gpus: 0 };
const line = (text: string) => parseLine(text.split(" ").filter(Boolean), SBATCH);

test("options are read as getopt does, and end at the script", () => {
  const { given, operands } = line("-QWJname -c 2 --part=p --nice --time 5 job.sh -n 3");
  expect(Object.fromEntries(given)).toEqual({
    ...{ quiet: "", wait: "", "job-name": "name", "cpus-per-task": "2" },
    ...{ partition: "p", nice: "", time: "5" },
  });
  expect(operands).toEqual(["job.sh", "-n", "3"]);
});

test.for([
  ["--time", "--time needs a value"],
  ["--parsable=1", "--parsable takes no value"],
  ["--ntasks-per=2", "--ntasks-per is ambiguous"],
  ["-Z", "-Z is not supported"],
  ["-O", "--overcommit is not supported"],
  ["-N2-1", "invalid --nodes '2-1'"],
  ["--mem-per-cpu 0", "invalid --mem-per-cpu '0'"],
  ["-n 0", "invalid --ntasks '0'"],
  ["--gres=scratch:100", "invalid --gres 'scratch:100'"],
  ["-N1 -n4 --ntasks-per-node=2", "4 tasks do not fit on 1 nodes"],
  ["--mem-per-gpu=1G", "--mem-per-gpu needs GPUs"],
  ["--ntasks-per-gpu=1", "--ntasks-per-gpu needs --gpus"],
] as const)("%s is rejected", ([text, message]) => {
  expect(() => shapeOf(line(text), MACHINE)).toThrow(message);
});

test.for([
  ["", { nodes: 1, tasks: 1, cpus: 1, mem: 1_024, gpus: 0 }],
  ["-n 8 -c 4", { nodes: 1, cpus: 32, mem: 32_768 }],
  ["-n 9 -c 4", { nodes: 2, cpus: 20 }],
  ["--exclusive", { nodes: 1, tasks: 1, cpus: 32, mem: 60_000 }],
  ["--exclusive -n 2 --mem-per-cpu 4G", { cpus: 32, mem: 8_192 }],
  ["--mem 0", { cpus: 1, mem: 60_000 }],
  ["-N 2-4", { nodes: 2, tasks: 2 }],
  ["-N 1-4 -n 6 --ntasks-per-node 2", { nodes: 3, cpus: 2 }],
  ["--exclusive -N 2 -c 5", { tasks: 2, slots: 12 }],
  ["--exclusive -N 2 -n 3", { tasks: 3, slots: 3 }],
  ["-N 4 -n 2", { nodes: 2 }],
  ["-n 6 --ntasks-per-node 2", { nodes: 3, cpus: 2 }],
  ["-c 2 --mem 1G --mem-per-cpu 300", { mem: 600 }],
  ["-c 2 --mem 1G --mem-per-cpu 300 --mem 5kb", { mem: 1 }],
  ["--gres gpu", { gpus: 1, gpuModel: undefined }],
  ["--gres gpu:a100", { gpus: 1, gpuModel: "a100" }],
  [
    "--gres gpu:4090:2 --cpus-per-gpu 3 --mem-per-gpu 2G",
    { gpus: 2, gpuModel: "4090", cpus: 6, mem: 4_096 },
  ],
  ["-N 2 --gpus h100:8 --ntasks-per-gpu 1", { gpus: 4, tasks: 8, gpuModel: "h100" }],
  ["-N 2 -n 4 --gpus-per-task 2", { gpus: 4, taskGpus: 2 }],
] as const)("'%s' has its shape on machines with 32 CPUs", ([text, shape]) => {
  expect(shapeOf(line(text), MACHINE)).toMatchObject(shape);
});

test("a job without options has one node, without a look at the machines", () => {
  expect(needsMachine(line(""))).toBe(false);
  expect(shapeOf(line(""))).toMatchObject({ nodes: 1, tasks: 1, cpus: 1, mem: 1_024 });
});

test("directives end at the first command, and their text is not expanded", () => {
  const script = `#!/bin/sh\n#SBATCH -J "a # b" -o='$x'\\ y # -n 2\n #SBATCH -n 3\n\n#SBATCH\t-c1\n#SBATCH-N1\nls\n#SBATCH -n 4`;
  expect(directivesOf(script)).toEqual(["-J", "a # b", "-o=$x y", "-c1", "-N1"]);
  expect(() => directivesOf("#!/bin/sh\n#SBATCH -J it's")).toThrow(
    "line 2 of the script has an unmatched '",
  );
});

test("a script with Unix lines keeps every byte", () => {
  const script = Buffer.from("#!/bin/sh\nexit\n\xff\r\n\0", "latin1");
  expect(withUnixLines(script)).toEqual(script);
});

test("a time limit has six forms, and 0 is none", () => {
  const texts = ["90", "1:30", "1:0:5", "2-1", "2-1:30", "2-0:0:5", "0", "UNLIMITED"];
  const seconds = [5_400, 90, 3_605, 176_400, 178_200, 172_805, undefined, undefined];
  expect(texts.map(values.parseTimeLimit)).toEqual(seconds);
  const shown = [0, 65, 600, 3_605, 36_000, 86_400].map((it) => values.durationText(it, "short"));
  expect(shown).toEqual(["0:00", "1:05", "10:00", "1:00:05", "10:00:00", "1-00:00:00"]);
});

test("an array's indexes are sorted, unique and limited", () => {
  expect(values.indexesText(values.parseIndexes("9,0-2,2-8:3"))).toBe("0-2,5,8-9");
  expect(values.parseIndexes("1-100000")).toHaveLength(100_000);
  expect(() => values.parseIndexes("0-999999999")).toThrow("more than 100000 tasks");
  for (const text of ["", "5-1", "1-5:0", "-1", "1,"])
    expect(() => values.parseIndexes(text)).toThrow("invalid --array");
});

test("a time is local, and a bad one is rejected", () => {
  const nowMs = new Date(2030, 4, 6, 12).getTime();
  const read = (text: string) => values.timeText(values.parseTimeMs("starttime", text, nowMs));
  expect(["now-2days", "today", "08:30", "2030-01-02T03:00"].map(read)).toEqual(
    ["05-04T12:00", "05-06T00:00", "05-06T08:30", "01-02T03:00"].map((it) => `2030-${it}:00`),
  );
  expect(() => read("2030-13-01")).toThrow("invalid --starttime");
});

test("no way of logging in reaches a job, even by name", () => {
  const names = ["TOKEN", "TOKEN_FILE", "PRINCIPAL", "PASSWORD", "HEADERS", "SECRET"];
  const own = {
    ...Object.fromEntries(names.map((name) => [`RIMROCK_${name}`, "x"])),
    RIMROCK_MASTER: "https://me:password@cluster.example",
    CLOUDFLARE_API_TOKEN: "x",
    RIMROCK_CONTEXT: "lab",
  };
  expect([...exportedVariables(own)]).toEqual([["RIMROCK_CONTEXT", "lab"]]);
  expect([...exportedVariables(own, "RIMROCK_TOKEN")]).toEqual([]);
});

test("every job name gives a valid run name", () => {
  for (const name of ["", "..", "a/b c", "训练", "x".repeat(999)])
    expect(isTaskName(runNameOf(name)), name).toBe(true);
});

test("--exclusive takes the GPUs of the node too", () => {
  expect(shapeOf(line("--exclusive"), { ...MACHINE, gpus: 4 }).gpus).toBe(4);
});

const EVENING_MS = new Date(2026, 11, 29, 22, 34, 11).getTime();

// Slurm 22.05 gave these times.
test.for(
  Object.entries({
    "16:00": "2026-12-30T16:00:00",
    "23:05:09": "2026-12-29T23:05:09",
    "4:30PM": "2026-12-30T16:30:00",
    "12:30pm": "2026-12-30T12:30:00",
    midnight: "2026-12-30T00:00:00",
    fika: "2026-12-30T15:00:00",
    today: "2026-12-29T00:00:00",
    tomorrow: "2026-12-30T00:00:00",
    "tomorrowT10:00": "2026-12-30T10:00:00",
    noontomorrow: "2026-12-30T12:00:00",
    "010227": "2027-01-02T00:00:00",
    "01/02/27-10:00": "2027-01-02T10:00:00",
    "01.02": "2027-01-02T00:00:00",
    "12/29": "2027-12-29T00:00:00",
    "12/29-23:50": "2026-12-29T23:50:00",
    "2027-01-02T10:00": "2027-01-02T10:00:00",
    "now+60": "2026-12-29T22:35:11",
    "NOW+1DAY": "2026-12-30T22:34:11",
    "now+2minutes": "2026-12-29T22:36:11",
  }),
)("--begin=%s is read as Slurm reads it", ([text, time]) => {
  expect(values.timeText(Date.parse(values.parseBegin(text, EVENING_MS)))).toBe(time);
});

test.for(["", "4pm", "25:00", "13:00pm", "10:60", "2027-02-30", "13/01", "now+1month", "uts1e99"])(
  "--begin=%s is rejected",
  (text) => expect(() => values.parseBegin(text, EVENING_MS)).toThrow("invalid --begin"),
);

test("a host list has a limit for all its ranges together", () => {
  expect(values.expandHosts("r[1-2]n[08-10,12],login").join()).toBe(
    "r1n08,r1n09,r1n10,r1n12,r2n08,r2n09,r2n10,r2n12,login",
  );
  expect(() => values.expandHosts("r[1-10000]n[1-10000]")).toThrow("more than 1000000 hosts");
});
