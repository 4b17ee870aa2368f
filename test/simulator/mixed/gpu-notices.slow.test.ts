/** Claims that preempt tasks for CPUs, while the GPUs that they need are about to become free. */
import { expect, test } from "vitest";
import { prng } from "../../../worker/std/prng.ts";
import { seeds } from "../../support/search.ts";
import { example, notice, priority, quota, submit } from "./examples.ts";
import { judge } from "./judge.ts";
import { play } from "./play.ts";

const timeLimited = { gpus: 1, seconds: 50, fields: { timeLimitSeconds: 100 } };

/** Team b runs `gpuWork` on 2 CPUs, and its queue has the other 4. Team a is more urgent. */
async function playBeside(gpuWork, urgent, others = []) {
  const history = await play(
    example([{ cpus: 6, gpus: 2 }, ...others], 300, [
      ...[priority("a"), { at: 0, type: "notice", role: "b", value: 120 }],
      ...gpuWork,
      submit(10, "run2", "b", [500, 1]),
      ...urgent,
    ]),
    300,
  );
  const of = (name) => history.tasks.filter((it) => it.name === name);
  return { history, of, killed: of("run2").filter(({ state }) => state === "killed") };
}

test.each([
  ["reach their time limit", timeLimited],
  ["use their notice", { gpus: 1, usesNotice: true }],
])("a run keeps the CPUs of its victims while the tasks on its GPUs %s", async (_, fields) => {
  const { history, of, killed } = await playBeside(
    [submit(5, "run0", "b", [2, 1], fields)],
    [submit(20, "run3", "a", [1, 4], { gpus: 2 })],
  );
  expect([judge(history), killed.length, of("run3").length]).toEqual([[], 2, 1]);
});

test("a run keeps CPUs only for the instance whose GPU has a known end", async () => {
  const { history, of, killed } = await playBeside(
    [submit(5, "run0", "b", [1, 1], timeLimited), submit(5, "run1", "c", [1, 1], { gpus: 1 })],
    [submit(20, "run3", "a", [2, 2], { gpus: 1 })],
  );
  expect([judge(history), killed.length, of("run3").length]).toEqual([[], 1, 1]);
});

test("a run that preempts behind a gang's hold does so only once", async () => {
  const { history, of, killed } = await playBeside(
    [
      submit(3, "run1", "c", [1, 2], { gpus: 1, host: "m1" }),
      submit(5, "run0", "b", [2, 1], timeLimited),
    ],
    [
      submit(20, "gang3", "d", [2, 2], { gpus: 1, onePerHost: true }),
      submit(25, "run4", "a", [1, 2], { gpus: 1 }),
      priority("d"),
    ],
    [{ cpus: 2, gpus: 1 }],
  );
  expect([judge(history), killed.length, of("run4").length]).toEqual([[], 2, 1]);
});

test("a gang keeps its victims' CPUs after it has found further victims needless", async () => {
  const limit = { ...timeLimited, seconds: 70, fields: { timeLimitSeconds: 98 } };
  const scenario = example([{ cpus: 8, gpus: 4 }], 300, [
    ...[priority("a"), { ...priority("d"), value: 20 }],
    ...[notice("c"), { ...notice("b"), value: 120 }],
    submit(4, "run0", "c", [2, 1], limit),
    submit(5, "run1", "b", [1, 1], limit),
    submit(10, "run2", "b", [500, 1]),
    submit(20, "gang3", "a", [2, 1], { gpus: 1 }),
    submit(25, "service4", "d", [2, 3], { gpus: 1 }),
  ]);
  expect(judge(await play(scenario, 300))).toEqual([]);
});

test("the next run takes over a canceled run's notices together with its CPUs", async () => {
  const { history, of, killed } = await playBeside(
    [submit(5, "run0", "b", [2, 1], { gpus: 1, usesNotice: true })],
    [
      ...[3, 4].map((n) => submit(17 + n, `run${n}`, "a", [1, 4], { gpus: 2 })),
      { at: 30, type: "cancel", name: "run3" },
    ],
  );
  expect([judge(history), killed.length, of("run4").length]).toEqual([[], 2, 1]);
});

test("a run preempts only once for CPUs if spare work has its GPUs", async () => {
  const { history, of, killed } = await playBeside(
    [submit(5, "run0", "c", [2, 1], { gpus: 1, spare: true })],
    [submit(20, "run3", "a", [1, 4], { gpus: 2 })],
  );
  expect([judge(history), killed.length, of("run3").length]).toEqual([[], 4, 1]);
});

test("a gang keeps its victims' CPUs if a time limit saves a GPU task its longer notice", async () => {
  const scenario = example([{ cpus: 8, gpus: 2 }], 200, [
    ...[priority("a"), notice("b"), { ...notice("c"), value: 120 }],
    submit(3, "run0", "c", [2, 1], timeLimited),
    submit(10, "run1", "b", [500, 1]),
    submit(20, "gang2", "a", [2, 3], { gpus: 1 }),
  ]);
  expect(judge(await play(scenario, 200))).toEqual([]);
});

const runningAtEnd = ({ tasks }, name) =>
  tasks.filter((it) => it.name === name && it.state === "running").length;

test("a claim that has preempted nothing leaves CPUs to others until its GPUs are free", async () => {
  const scenario = example([{ cpus: 6, gpus: 2 }], 30, [
    { ...notice("b"), value: 120 },
    submit(5, "run0", "b", [2, 1], timeLimited),
    submit(10, "run1", "c", [1, 4], { gpus: 2 }),
    submit(20, "run2", "b", [4, 1]),
  ]);
  expect(runningAtEnd(await play(scenario, 30), "run2")).toBe(4);
});

test("a later claim holds no CPUs for a GPU that comes free after the notice", async () => {
  const scenario = example([{ cpus: 8, gpus: 2 }], 50, [
    ...[priority("a"), { ...notice("b"), value: 120 }],
    { ...notice("idle"), value: 3_600 },
    submit(3, "run0", "b", [1, 1], { ...timeLimited, seconds: 75 }),
    submit(4, "run1", "c", [1, 1], { gpus: 1, fields: { timeLimitSeconds: 2_000 } }),
    submit(5, "run2", "c", [1, 3], { seconds: 30 }),
    submit(10, "run3", "b", [500, 1]),
    submit(12, "run4", "a", [1, 2], { gpus: 1 }),
    submit(15, "run5", "d", [1, 2], { gpus: 1 }),
  ]);
  // The queue loses one of its three tasks, and gets two of the CPUs that run2 leaves.
  expect(runningAtEnd(await play(scenario, 50), "run3")).toBe(4);
});

/** GPU tasks, a queue of team b that takes all other CPUs, and then work that may preempt. */
function randomScenario(seed: number) {
  const random = prng(seed);
  const pick = (...items) => items[random.below(items.length)];
  const some = (make) => Array.from({ length: pick(1, 2, 3) }, (_, at) => make(at));
  const [, ...others] = some(() => ({ cpus: 4, ...pick({}, { gpus: 1 }, { gpus: 2 }) }));
  const priorities = [priority("a"), { ...priority("d"), value: pick(5, 10, 20) }];
  const grounds = pick(
    priorities,
    priorities,
    [quota("a", { guarantee: 4, lends: true })],
    [{ at: 0, type: "policy", policy: "drf", reclaimAfter: 30 }],
  );
  const notices = pick(["b"], ["b", "c"]).map((it) => ({ ...notice(it), value: pick(30, 120) }));
  const gpuWork = some((at) => {
    const seconds = pick(40, 70, 200);
    const limit = { seconds, fields: { timeLimitSeconds: 1.5 * seconds } };
    const fields = { gpus: 1, usesNotice: pick(true, false), ...pick({}, limit, limit) };
    return submit(3 + at, `run${at}`, pick("b", "b", "c"), [pick(1, 2), 1], fields);
  });
  const gap = pick(5, 20);
  const urgent = some((at) => {
    const kind = pick("run", "run", "gang", "service");
    const size = [kind === "gang" ? 2 : pick(1, 2), pick(1, 2, 3)];
    const onePerHost = kind === "gang" && others.length > 0 && pick(true, false);
    const fields = { onePerHost, ...pick({ gpus: 1 }, { gpus: 1 }, { gpus: 2 }, {}) };
    return submit(20 + at * gap, `${kind}${4 + at}`, pick("a", "a", "d"), size, fields);
  });
  const queue = submit(10, "run3", "b", [500, 1], { usesNotice: pick(false, false, false, true) });
  const machines = [{ cpus: pick(6, 8), gpus: pick(2, 4) }, ...others];
  return {
    ...example(machines, 400, [...grounds, ...notices, ...gpuWork, queue, ...urgent]),
    seed,
  };
}

test.each(seeds(4))("random work preempts beside GPUs without a loop (seed %i)", async (seed) => {
  const scenario = randomScenario(seed);
  expect(judge(await play(scenario, scenario.until)), JSON.stringify(scenario)).toEqual([]);
});
