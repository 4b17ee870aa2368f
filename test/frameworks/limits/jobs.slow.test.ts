/** What one team's jobs and runs may take, and what that leaves to another. */
import { expect, test, vi } from "vitest";
import { TOTALS } from "../../../worker/api/totals.ts";
import {
  BACKLOG_RUNS,
  HISTORY_MIN,
  LIVE_MAX,
} from "../../../worker/frameworks/jobs/core/limits.ts";
import type { State as Jobs } from "../../../worker/frameworks/jobs/core/state.ts";
import { ENDED_MAX } from "../../../worker/frameworks/runs/core/endings.ts";
import type { State as Runs } from "../../../worker/frameworks/runs/core/state.ts";
import { fill, startTeams, times } from "./teams.ts";

const job = (name: string, fields: object = {}) => ({ name, cmd: "./work", ...fields });
const outcome = ({ status, text }: { status: number; text: string }) =>
  status < 300 ? "accepted" : `${status} ${text}`;

async function begin() {
  const teams = await startTeams();
  await teams.greedy("POST", "/jobs", job("g"));
  await teams.modest("POST", "/jobs", job("m"));
  return { ...teams, jobs: () => teams.state<Jobs>("jobs") };
}

test.each(["jobs", "jobBytes"] as const)(
  "a team at its share of %s leaves room, in both APIs",
  async (name) => {
    const { greedy, modest, jobs } = await begin();
    fill(jobs().usage.holdings, name);
    const refused = expect.stringMatching(new RegExp(`^40[09] .*for ${TOTALS[name].what}:`));
    // Chronos has no status 409.
    const chronos = { name: "c", command: "./work", schedule: "R/2099-01-01T00:00:00Z/PT1H" };
    expect(
      [
        await greedy("POST", "/jobs", job("a")),
        await greedy("POST", "/v1/scheduler/iso8601", chronos),
        await greedy("POST", "/jobs", job("g", { cmd: "./next" })),
        await greedy("POST", "/jobs/delete?name=g"),
        await modest("POST", "/jobs", job("b")),
      ].map(outcome),
    ).toEqual([refused, refused, "accepted", "accepted", "accepted"]);
  },
);

test("a team's 100 job roles leave roles to another, also in a store of an earlier release", async () => {
  const { cluster, greedy, modest } = await startTeams();
  const inRole = (role: string) => job(role.replace("/", "-"), { role });
  expect(
    outcome(
      await greedy(
        "POST",
        "/jobs",
        times(100, (at) => inRole(`greedy/r${at}`)),
      ),
    ),
  ).toBe("accepted");
  const texts = cluster.plane.texts("jobs");
  texts.transaction(() => texts.clear("rows/usage"));
  cluster.restartFramework("jobs");
  expect(outcome(await greedy("POST", "/jobs", inRole("greedy/more")))).toContain(
    "roles of jobs: 'greedy' has 100",
  );
  expect(outcome(await modest("POST", "/jobs", inRole("modest/a")))).toBe("accepted");
});

test.each(["jobRuns", "jobRunBytes"] as const)(
  "a team at its share of %s leaves room",
  async (name) => {
    const { greedy, modest, jobs } = await begin();
    fill(jobs().usage.holdings, name);
    const input = { arguments: ["a"] };
    expect(outcome(await greedy("POST", "/jobs/run?name=g", input))).toContain(TOTALS[name].what);
    expect(outcome(await modest("POST", "/jobs/run?name=m", input))).toBe("accepted");
  },
);

test("one team's backlog does not shorten the queue of another team's job", async () => {
  const { greedy, modest, jobs } = await begin();
  jobs().usage.holdings.add("greedy", { jobRuns: LIVE_MAX / 2 }, 1);
  vi.spyOn(jobs().runs, "size", "get").mockReturnValue(LIVE_MAX / 2);
  for (let left = BACKLOG_RUNS + 1; left > 0; left--) {
    await greedy("POST", "/jobs/run?name=g", {});
    await modest("POST", "/jobs/run?name=m", {});
  }
  expect(["g", "m"].map((it) => jobs().liveCountOf(it))).toEqual([BACKLOG_RUNS, BACKLOG_RUNS + 1]);
});

test("live runs count until they end, with the constraints of their job", async () => {
  const { cluster, greedy, jobs } = await begin();
  const held = () =>
    (["jobRuns", "jobRunBytes"] as const).map((it) => jobs().usage.holdings.tally(it).of("greedy"));
  await greedy("POST", "/jobs/run?name=g", {});
  await greedy("POST", "/jobs", job("g", { constraints: [["rack", "IS", "r".repeat(5_000)]] }));
  const before = held();
  cluster.restartFramework("jobs");
  await greedy("GET", "/jobs");
  expect([held(), Math.round((before[1] ?? 0) / 1_000)]).toEqual([before, 5]);
  await greedy("POST", "/jobs/delete?name=g");
  expect(held()).toEqual([0, 0]);
});

test("while one team's runs fill the memory, another team's schedule is on time", async () => {
  const { cluster, greedy, modest, jobs } = await begin();
  const schedule = "* * * * *";
  await greedy(
    "POST",
    "/jobs",
    times(600, (at) => job(`g${at}`, { schedule })),
  );
  await modest("POST", "/jobs", job("m", { schedule }));
  vi.spyOn(jobs().runs, "size", "get").mockReturnValue(LIVE_MAX);
  jobs().usage.holdings.add("greedy", { jobRuns: LIVE_MAX }, 1);
  await cluster.advance(61_000);
  expect(
    jobs()
      .runs.rows()
      .map(({ name }) => name),
  ).toEqual(["m"]);
});

test("a team with very many jobs keeps a shorter history, and another keeps all", async () => {
  const { greedy, modest, jobs } = await begin();
  fill(jobs().usage.holdings, "jobs");
  for (let left = HISTORY_MIN + 5; left > 0; left--) {
    await greedy("PUT", "/v1/scheduler/job/success/g");
    await modest("PUT", "/v1/scheduler/job/success/m");
  }
  expect(["g", "m"].map((name) => jobs().job(name).lines)).toEqual([HISTORY_MIN, HISTORY_MIN + 5]);
});

test.each(["runs", "runTasks", "runBytes"] as const)(
  "a team at its share of %s leaves room",
  async (name) => {
    const { greedy, modest, state } = await startTeams();
    const run = { command: "./work" };
    await greedy("POST", "/runs", run);
    fill(state<Runs>("runs").live, name);
    expect(outcome(await greedy("POST", "/runs", run))).toContain(
      `409 Limit reached for ${TOTALS[name].what}`,
    );
    expect(outcome(await modest("POST", "/runs", run))).toBe("accepted");
  },
);

test("a team's 100 run roles leave roles to another", async () => {
  const { greedy, modest } = await startTeams();
  const run = async (team: typeof greedy, role: string) =>
    outcome(await team("POST", "/runs", { command: "./work", role }));
  for (let at = 0; at < 100; at++) expect(await run(greedy, `greedy/r${at}`)).toBe("accepted");
  expect(await run(greedy, "greedy/more")).toContain("roles of active runs");
  expect([await run(greedy, "greedy/r0"), await run(modest, "modest/a")]).toEqual([
    "accepted",
    "accepted",
  ]);
});

test("a team's ended runs do not push out those of another", async () => {
  const { cluster, greedy, modest } = await startTeams();
  const ended = async (team: typeof greedy, definition: object) => {
    const { id } = (await team("POST", "/runs", definition)).json;
    await team("POST", `/runs/${id}/kill`);
    return id;
  };
  const tasks = times(16, (at) => ({ command: `task${at}` }));
  const large = { tasks, instances: Math.floor(ENDED_MAX.tasks / 2 / tasks.length) };
  const ids = [await ended(modest, { command: "./work" })];
  for (let left = 3; left > 0; left--) ids.push(await ended(greedy, large));
  const { runs } = (await cluster.request("GET", "/runs")).json;
  expect(runs.map(({ id }: { id: string }) => id).sort()).toEqual(ids.toSpliced(1, 1).sort());
});
