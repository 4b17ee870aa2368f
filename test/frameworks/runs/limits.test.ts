import { expect, test } from "vitest";
import { shareOf } from "../../../worker/api/totals.ts";
import { ENDED_MAX } from "../../../worker/frameworks/runs/core/endings.ts";
import { startRuns } from "./cluster.ts";

test("live runs are bounded, and the runs that ended first are forgotten", async () => {
  const { api } = await startRuns({ agents: 0 });
  const tasks = Array.from({ length: 16 }, (_, at) => ({ command: `task${at}` }));
  const large = { tasks, instances: Math.floor(ENDED_MAX.tasks / 2 / tasks.length) };
  const ids: string[] = [];
  while (ids.length < (2 * shareOf("runTasks")) / ENDED_MAX.tasks)
    ids.push((await api.create(large)).id);
  await expect(api.create(large)).rejects.toThrow("per-user limit of 20,000");
  for (const id of ids.toReversed()) await api.kill(id);
  const page = await api.list({ limit: 1 });
  expect(page).toMatchObject({ count: 2, runs: [{ id: ids[1] }] });
  expect(await api.list({ cursor: page.next })).toMatchObject({ runs: [{ id: ids[0] }] });
});
