/** `<cluster>/services`. Ids contain slashes, so they travel in the parameter `id`. */

import type { ServiceRoutes } from "../../../protocol/http/workloads.ts";
import { type Handlers, ownDialect, pathsOf, routerOf } from "../../route.ts";
import type { ServicesVisit } from "./asking.ts";
import { oneBackupTask, startBackupTask } from "./backups.ts";
import { deploy, remove, restart, rollback, scale, start, stop, transfer } from "./changes.ts";
import { cancel, deploymentEvents, history, oneDeployment, promote } from "./deployments.ts";
import { drainPlan } from "./drain-plan.ts";
import { endpointEvents, endpoints } from "./endpoints.ts";
import { importMarathon } from "./import.ts";
import { kill, seenStrays } from "./kill.ts";
import { metrics } from "./metrics.ts";
import { runOneOff } from "./one-off.ts";
import { peerPaths } from "./peers.ts";
import { pushDemand } from "./pool.ts";
import { definition, file, instances, list, oneService, versions } from "./reads.ts";
import { traffic } from "./traffic.ts";
import {
  attachVolumes,
  createVolumes,
  deleteVolumes,
  listVolumes,
  oneVolume,
  pauseWriters,
  startRename,
} from "./volumes.ts";

const ROUTES: Handlers<ServicesVisit, keyof ServiceRoutes> = {
  "GET /services": list,
  "POST /services": deploy,
  "GET /services/service": oneService,
  "GET /services/instances": instances,
  "GET /services/versions": versions,
  "GET /services/definition": definition,
  "GET /services/file": file,
  "GET /services/strays": ({ env }) => ({ strays: seenStrays(env) }),
  "GET /services/metrics": metrics,
  "GET /services/traffic": traffic,
  "GET /services/drain-plan": drainPlan,
  "GET /services/endpoints": endpoints,
  "GET /services/endpoints/events": endpointEvents,
  "POST /services/scale": scale,
  "POST /services/demand": pushDemand,
  "POST /services/stop": stop,
  "POST /services/start": start,
  "POST /services/restart": restart,
  "POST /services/run": runOneOff,
  "POST /services/rollback": rollback,
  "POST /services/delete": remove,
  "POST /services/transfer": transfer,
  "POST /services/kill": kill,
  "POST /services/import": importMarathon,
  "GET /services/deployments": history,
  "GET /services/deployments/:deployment": oneDeployment,
  "GET /services/deployments/:deployment/events": deploymentEvents,
  "POST /services/deployments/:deployment/promote": promote,
  "POST /services/deployments/:deployment/cancel": cancel,
  "GET /volumes": listVolumes,
  "GET /volumes/backup-tasks": oneBackupTask,
  "POST /volumes/backup-tasks": startBackupTask,
  "GET /volumes/volume": oneVolume,
  "POST /volumes/create": createVolumes,
  "POST /volumes/attach": attachVolumes,
  "POST /volumes/pause": pauseWriters,
  "POST /volumes/rename": startRename,
  "POST /volumes/delete": deleteVolumes,
};

export const serveServices = routerOf(
  { ...pathsOf<ServicesVisit>(ROUTES), ...peerPaths },
  ownDialect("To read one service, use /services/service?id=ID."),
);
