import { expect, test, vi } from "vitest";
import { exposureOf } from "../../../agent/upgrade/context.ts";
import { type Rollout, rollOut } from "../../../worker/sdk/agent-operations/rollout.ts";
import { SchedulerError } from "../../../worker/sdk/error.ts";
import { ok } from "../../../worker/std/result.ts";
import { machine, upgraderOn } from "./machine.ts";

/** Each word is an agent, and says how it behaves. `widths`: upgrades in progress at each start. */
async function roll(words: string, options: Partial<Rollout> = {}) {
  const polls = new Map<string, number>();
  const widths: number[] = [];
  let nowMs = 0;
  const upgradeStatus = async (id: string) => {
    const is = (kind: string): boolean => id.startsWith(kind);
    if (is("ancient")) throw new SchedulerError("UNSUPPORTED", "too old", { status: 501 });
    if (is("denied")) throw new SchedulerError("FORBIDDEN", "no right", { status: 403 });
    if (is("pinned")) return { sha256: "old", obstacle: "forbidden" };
    const count = polls.get(id);
    if (count === undefined) return { sha256: is("current") ? "new" : "old" };
    polls.set(id, count + 1);
    if (count === 0 || is("lost")) throw new SchedulerError("UNAVAILABLE", "", { status: 503 });
    if (count < (is("bad") ? 2 : 9)) return { sha256: "new", upgrading_to: "new" };
    return is("bad") ? { sha256: "old", failure: "crash" } : { sha256: "new" };
  };
  const agents = words.split(" ").map((word, at) => {
    return { id: word + at, hostname: word, state: word === "away" ? "UNREACHABLE" : "ACTIVE" };
  });
  const outcomes = await rollOut(agents, {
    operator: { upgradeStatus, upgradeAgent: async () => ({ sha256: "old" }) },
    upgrade: { sha256: "new", timeout_ms: 1_000, trial_ms: 0 },
    parallel: 2,
    isDryRun: false,
    clock: {
      nowMs: () => nowMs,
      sleep: async (ms) => {
        nowMs += ms;
      },
    },
    onStart: ({ id }) => widths.push(polls.set(id, 0).size),
    onOutcome: ({ id }) => polls.delete(id),
    ...options,
  });
  const results = agents.map(({ id }) => outcomes.find((outcome) => outcome.id === id)?.result);
  return [results.join(" "), widths];
}

test("one agent upgrades alone, and then a few at a time", async () => {
  expect(await roll("current good good good good")).toEqual([
    "CURRENT UPGRADED UPGRADED UPGRADED UPGRADED",
    [1, 1, 2, expect.toBeOneOf([1, 2])],
  ]);
});

test.each([
  ["bad good", "FAILED UNTRIED"],
  ["lost good", "FAILED UNTRIED"],
  ["good bad good good", "UPGRADED FAILED UPGRADED UNTRIED"],
  ["away ancient pinned good", "SKIPPED SKIPPED SKIPPED UPGRADED"],
])("only a failure stops the rollout: %s", async (words, results) => {
  expect((await roll(words))[0]).toBe(results);
});

test("a dry run starts nothing", async () => {
  expect(await roll("good current", { isDryRun: true })).toEqual(["OUTDATED CURRENT", []]);
});

test("a caller without the right gets one error", async () => {
  await expect(roll("denied denied")).rejects.toThrow("no right");
});

test("an upgrade warns if running containers can write to the new file", async () => {
  const onOutcome = vi.fn();
  const host = machine();
  const start = () => ({ ...host.start(), warning: exposureOf(host.file) });
  const { warning } = upgraderOn({ ...host, start }, ok("new")).status();
  expect(warning).toContain("move it to /opt/rimrock");
  const statuses = [{ sha256: "old" }, { sha256: "new", warning }];
  const next = async () => statuses.shift();
  const operator = { upgradeStatus: next, upgradeAgent: async () => ({ sha256: "old" }) };
  await roll("custom", { operator, onOutcome });
  expect(onOutcome.mock.calls).toMatchObject([[{ result: "UPGRADED", why: warning }]]);
});

test("an interrupted rollout stops waiting, and starts no further upgrade", async () => {
  const abort = new AbortController();
  const onStart = vi.fn(() => abort.abort());
  const { signal } = abort;
  await expect(roll("good good", { signal, onStart })).rejects.toMatchObject({ code: "ABORTED" });
  await expect(roll("good", { signal, onStart })).rejects.toMatchObject({ code: "ABORTED" });
  expect(onStart).toHaveBeenCalledTimes(1);
});
