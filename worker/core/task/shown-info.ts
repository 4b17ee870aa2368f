/** What a Task shows of its TaskInfo beyond the task's row. */

import { shownTaskInfo } from "../../protocol/tasks/confidential.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { encodeJson } from "../../protocol/wire/json.ts";
import type { Excerpt } from "../state/cold.ts";
import { decodeStored } from "../state/stored.ts";

/** Users and zero amounts are shown too. */
const SHOWN_FIELDS = ["labels", "discovery", "container", "health_check", "kill_policy"] as const;
const HAS_SHOWN = new RegExp(`"(?:${SHOWN_FIELDS.join("|")}|user)":|"value":-?0(?:\\.0)?}`);
const NOTHING_SHOWN: Excerpt = { kind: "", text: "{}" };
/** A TaskInfo needs these fields, but the row has their values. */
const REQUIRED = { name: "", task_id: { value: "" }, agent_id: { value: "" } };

type ShownInfo = Pick<
  mesos.TaskInfo,
  (typeof SHOWN_FIELDS)[number] | "resources" | "command" | "executor"
>;

/**
 * Undefined if there is nothing to show, or the master adopted the task after losing its disk.
 * `body` may be an excerpt.
 */
export function shownInfo(body: string | undefined): ShownInfo | undefined {
  // Searching the text is far cheaper than decoding it.
  if (body === undefined || !HAS_SHOWN.test(body)) return undefined;
  return shownTaskInfo(decodeStored("mesos.v1.TaskInfo", body));
}

export function excerptOf(task: mesos.TaskInfo): Excerpt {
  const user = task.command?.user ?? task.executor?.command?.user;
  const resources = task.resources?.filter(({ scalar }) => scalar?.value === 0);
  if (user === undefined && !resources?.length && !SHOWN_FIELDS.some((field) => task[field]))
    return NOTHING_SHOWN;
  const shown = shownTaskInfo(task);
  const fields = Object.fromEntries(SHOWN_FIELDS.map((field) => [field, shown[field]]));
  const excerpt = { ...REQUIRED, ...fields, resources, command: { user } };
  return { kind: task.name, text: encodeJson("mesos.v1.TaskInfo", excerpt) };
}
