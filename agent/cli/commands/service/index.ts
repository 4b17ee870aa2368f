/** `rimrock service`, in the order of the help. */

import { deploy, remove, restart, rollback, scale, start, stop, transfer } from "./changes.ts";
import { cancel, promote, wait } from "./deployments.ts";
import { serviceEndpoints } from "./endpoints.ts";
import { importServices } from "./import.ts";
import { kill } from "./kill.ts";
import { instances, list, strays } from "./list.ts";
import { logs } from "./logs.ts";
import { demand } from "./pool.ts";
import { serviceProxy } from "./proxy.ts";
import { run } from "./run.ts";
import { show } from "./show.ts";
import { versions } from "./versions.ts";

export const serviceCommands = [
  deploy,
  list,
  show,
  instances,
  logs,
  run,
  serviceEndpoints,
  serviceProxy,
  scale,
  demand,
  stop,
  start,
  restart,
  versions,
  rollback,
  wait,
  promote,
  cancel,
  kill,
  remove,
  transfer,
  importServices,
  strays,
];
