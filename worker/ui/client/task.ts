import type { TaskRecord } from "../../protocol/records/records.ts";
import { get, search } from "./api.ts";
import { type Read, useRead } from "./read.ts";

export interface TaskName {
  readonly framework: string;
  readonly id: string;
  readonly run?: number;
}

export function useTask({ framework, id, run }: TaskName): Read<{ task: TaskRecord | undefined }> {
  return useRead(() => findTask({ framework, id, run }), {
    keys: [run],
    on: { types: ["task"], framework, task: id },
  });
}

async function findTask({
  framework,
  id,
  run,
}: TaskName): Promise<{ task: TaskRecord | undefined }> {
  const [task] = (await search("tasks", { framework, id, run, limit: 1 })).tasks;
  if (task) return { task };
  const { tasks } = await get("GET /history/tasks", { framework, task: id });
  return { task: tasks.find((old) => old.id === id && (run === undefined || old.run === run)) };
}
