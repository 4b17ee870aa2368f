/** Reads and changes below `<cluster>/jobs`. */
import { JOBS_FRAMEWORK, taskNameOf } from "../../protocol/jobs/framework.ts";
import { withParameters } from "../../sdk/paths.ts";
import { get, send } from "./api.ts";
import { type Read, useRead } from "./read.ts";
import { Store, useStore } from "./store.ts";

/** A run that waits or is skipped makes no event. So reads poll, and follow this tab's changes. */
const changes = new Store(0);
const POLL_MS = { one: 10_000, list: 60_000 };

/** With `onlyOf`, the tasks of other jobs do not outdate the answer. */
export function useJobs<Answer>(path: string, parameters: object, onlyOf?: string): Read<Answer> {
  const task = onlyOf && taskNameOf(onlyOf);
  return useRead(() => get<Answer>(`/jobs${path}`, parameters), {
    keys: [path, parameters, useStore(changes)],
    on: [{ types: ["job"] }, { types: ["task"], framework: JOBS_FRAMEWORK, task }],
    isOfFramework: true,
    everyMs: path === "" ? POLL_MS.list : POLL_MS.one,
  });
}

export async function changeJobs<Answer>(
  path: string,
  parameters: object,
  body: unknown = {},
): Promise<Answer> {
  const answer = await send<Answer>("POST", withParameters(`/jobs${path}`, parameters), body);
  changes.set(changes.get() + 1);
  return answer;
}
