import { afterEach, expect, test, vi } from "vitest";
import { type EverySeedOptions, everySeed, TestCluster } from "../../agent/testing/index.ts";
import { SmallFramework, type SmallFrameworkOptions } from "./small-framework.ts";

type Body = (cluster: TestCluster) => Promise<void>;

const options = { agents: { "node-1": "cpus:2", b: { networks: ["n"] } }, now: new Date(2e12) };
const jobs = ["a", "b"];

afterEach(() => void vi.unstubAllEnvs());

function eachJobSucceedsOnce(bugs: () => SmallFrameworkOptions = () => ({})): Body {
  return async (cluster) => {
    cluster.tasks(() => ({ after: "30s" }));
    const app = new SmallFramework(cluster, { jobs, ...bugs() });
    await cluster.advance("3min");
    await cluster.quiet();
    expect([...app.finished].sort(), "finished").toEqual(jobs);
    const succeeded = cluster.ran().filter(({ exitCode }) => exitCode === 0);
    expect(succeeded.map(({ name }) => name).sort(), "succeeded").toEqual(jobs);
  };
}

async function failureOf(body: Body, more: EverySeedOptions = {}): Promise<Error> {
  const running = everySeed(200, body, { ...options, shrinkFor: "1h", ...more });
  const error: unknown = await running.catch((thrown) => thrown);
  if (error instanceof Error) return error;
  throw new Error("every seed has passed");
}

const linesOf = ({ message }: Error): string[] =>
  message.match(/^ {2}(const )?cluster.*;$/gm) ?? [];

/** Pastes the lines into a plain test. */
async function runPasted(lines: readonly string[], body: Body): Promise<void> {
  const create = new Function("TestCluster", `${lines.join("\n")}\nreturn cluster;`);
  const cluster: TestCluster = create(TestCluster);
  await body(cluster).finally(() => cluster.close());
}

test("a correct framework passes, under every kind of fault", async () => {
  const traces: string[] = [];
  const body: Body = async (cluster) => {
    await eachJobSucceedsOnce()(cluster);
    const trace = cluster.trace().join("\n");
    expect(trace.slice(trace.indexOf("faults stop"))).not.toMatch(/ fault {2}|restarts after/);
    traces.push(trace);
  };
  await everySeed(30, body, { ...options, faults: { failTask: true, slowTask: true } });
  expect(new Set(traces).size).toBe(30);
  const signs = ["lose ", "loseResponse", "delay", "repeat", "breaks", "failTask", "slowTask"];
  signs.push("cut off", "crashes", "loses power", "restarts after");
  expect(signs.filter((sign) => !traces.join().includes(sign))).toEqual([]);
});

test("the printed lines reproduce a failure, and each of them is needed", async () => {
  const body = eachJobSucceedsOnce(() => ({ replacesUnreachable: true }));
  const error = await failureOf(body);
  expect(error.message).toMatch(/^Seed \d+ fails after .* of virtual time: succeeded: /);
  expect(error.message).not.toContain("not deterministic");
  expect(error.cause).toMatchObject({ name: "AssertionError" });
  const lines = linesOf(error);
  expect(lines).toEqual([expect.stringContaining("seed: "), expect.stringContaining(").cut(")]);
  await expect(runPasted(lines, body)).rejects.toThrow(/^succeeded: /);
  await runPasted(lines.slice(0, 1), body);
});

test("all of a seed's faults, pasted, give the seed's trace", async () => {
  for (const firstSeed of [1, 2, 3, 4, 5, 6]) {
    let first: string | undefined;
    const body: Body = async (cluster) => {
      await eachJobSucceedsOnce()(cluster);
      first ??= cluster.trace().join("\n");
      if (cluster.trace().join("\n") === first) throw new Error("the same trace");
    };
    const faults = { failTask: true, slowTask: true };
    const error = await failureOf(body, { firstSeed, faults, shrinkFor: "0s" });
    await expect(runPasted(linesOf(error), body)).rejects.toThrow("the same trace");
  }
});

test("an error in the scheduler's loop fails its seed, and the fault is named by its task", async () => {
  const body = eachJobSucceedsOnce(() => ({ throwsOnLaunch: true }));
  const error = await failureOf(body, { faults: ["loseResponse"] });
  expect(error.cause).toMatchObject({ code: "UNAVAILABLE" });
  expect(linesOf(error).slice(1)).toEqual([
    expect.stringMatching(/cluster.loseResponse\("ACCEPT", { task: "[ab]-1" }\);/),
  ]);
  await expect(runPasted(linesOf(error), body)).rejects.toThrow("response to ACCEPT was lost");
});

test("tasks with other IDs in each run get faults by count, and a warning", async () => {
  let run = 0;
  const body = eachJobSucceedsOnce(() => ({ throwsOnLaunch: true, suffix: `-${run++}` }));
  const error = await failureOf(body, { faults: ["loseResponse"] });
  expect(error.message).toContain("two runs with these lines differed");
  await expect(runPasted(linesOf(error), body)).rejects.toThrow("response to ACCEPT was lost");
});

test("a test's own fault is injected and printed, and shrinking keeps to the first failure", async () => {
  const body: Body = async (cluster) => {
    let restarts = 0;
    cluster.defineFault('restart "it"', () => restarts++);
    await cluster.advance("1min");
    if (restarts >= 2) throw new Error(`${restarts} restarts`);
    if (restarts === 1 && seen) throw new Error("another bug");
  };
  let seen = false;
  const watched: Body = (cluster) =>
    body(cluster).catch((error) => {
      seen = true;
      throw error;
    });
  const error = await failureOf(watched, { faults: ["defined"] });
  expect(linesOf(error)).toHaveLength(3);
  await expect(runPasted(linesOf(error), body)).rejects.toThrow("2 restarts");
});

test("a test that fails without faults, or only once, is reported as such", async () => {
  const always = await failureOf(async (cluster) => {
    await cluster.advance("1min");
    throw new Error("always");
  });
  expect(always.message).toContain("The test fails with no fault at all.");
  expect(linesOf(always)).toHaveLength(1);

  let runs = 0;
  const once = await failureOf(async () => expect(runs++).toBeGreaterThan(0));
  expect(once.message).toContain("The test is not deterministic");
  expect(linesOf(once)).toEqual([]);
});

test("firstSeed and RIMROCK_TEST_SEED choose the seeds, and the event loop runs between them", async () => {
  const firstNumbers = async (count: number, firstSeed: number): Promise<number[]> => {
    const numbers: number[] = [];
    let turns = 0;
    const body = (cluster: TestCluster): void => {
      expect(turns).toBe(numbers.length);
      setImmediate(() => turns++);
      numbers.push(cluster.connection.random());
    };
    await everySeed(count, body, { firstSeed });
    return numbers;
  };
  const numbers = await firstNumbers(4, 1);
  expect(await firstNumbers(2, 3)).toEqual(numbers.slice(2));
  vi.stubEnv("RIMROCK_TEST_SEED", "2");
  expect(await firstNumbers(4, 1)).toEqual([numbers[1]]);
  vi.stubEnv("RIMROCK_TEST_SEED", "two");
  await expect(firstNumbers(4, 1)).rejects.toThrow("RIMROCK_TEST_SEED must be a whole number");
});

test("a test that meets no fault in any seed is an error", async () => {
  await expect(everySeed(20, () => {})).rejects.toThrow("no fault happened in 20 seeds");
});

test.each<[number, object, string]>([
  [0, {}, "must be a whole number from 1"],
  [1, { faults: ["cutt"] }, 'no kind of fault "cutt". Did you mean "cut"?'],
  [1, { faults: { failtask: true } }, 'Did you mean "failTask"?'],
  [1, { faults: "cut" }, '"faults" must be like ["cut"]'],
  [1, { seed: 3 }, "set firstSeed or RIMROCK_TEST_SEED"],
  [1, { firstseed: 3 }, 'Did you mean "firstSeed"?'],
  [1, { agent: 3 }, 'Did you mean "agents"?'],
])("everySeed(%j, test, %j) is an error", async (count, given, message) => {
  await expect(everySeed(count, () => {}, given)).rejects.toThrow(message);
});
