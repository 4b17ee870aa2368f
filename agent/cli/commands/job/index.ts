/** `rimrock job`, in the order of the help. */

import { kill, pause, remove, resume, retry, run } from "./actions.ts";
import { add, preview } from "./add.ts";
import { graph } from "./graph.ts";
import { importCrontab } from "./import.ts";
import { history, list } from "./list.ts";
import { logs } from "./logs.ts";
import { show } from "./show.ts";

export const jobCommands = [
  add,
  preview,
  list,
  show,
  run,
  history,
  logs,
  graph,
  pause,
  resume,
  retry,
  kill,
  remove,
  importCrontab,
];
