/** Every command, in the order in which the help shows them. */

import type { Command } from "../toolkit/command.ts";
import { aclCommands } from "./acl.ts";
import { agentCommands } from "./agent/agent.ts";
import { removalCommands } from "./agent/removal.ts";
import { apply } from "./apply.ts";
import { audit } from "./audit.ts";
import { backupCommands } from "./backup/backup.ts";
import { claimCommands } from "./claim.ts";
import { clusterCommands } from "./cluster.ts";
import { completion } from "./completion.ts";
import { cost } from "./cost.ts";
import { cp } from "./cp/index.ts";
import { databaseMigrate } from "./database.ts";
import { demo } from "./demo/demo.ts";
import { demoSharing } from "./demo/sharing.ts";
import { demoTasks } from "./demo/tasks.ts";
import { describe } from "./describe/describe.ts";
import { events } from "./events.ts";
import { exec } from "./exec.ts";
import { filesCommands } from "./files/files.ts";
import { fleetCommands } from "./fleet/fleet.ts";
import { frameworkCommands } from "./framework.ts";
import { help } from "./help.ts";
import { historyCommands } from "./history/history.ts";
import { hookCommands } from "./hook.ts";
import { ingressCommands } from "./ingress/ingress.ts";
import { init } from "./init.ts";
import { isolationCommands } from "./isolation.ts";
import { issuerCommands } from "./issuer.ts";
import { jobCommands } from "./job/index.ts";
import { loginCommands } from "./login.ts";
import { logs } from "./logs.ts";
import { maintenanceCommands } from "./maintenance.ts";
import { portForward } from "./port-forward.ts";
import { proxy } from "./proxy/proxy.ts";
import { roleCommands } from "./role.ts";
import { run } from "./run/run.ts";
import { runsCommands } from "./runs/index.ts";
import { secretCommands } from "./secret.ts";
import { serviceCommands } from "./service/index.ts";
import { slurmCommands } from "./slurm/slurm.ts";
import { start } from "./start/start.ts";
import { status } from "./status.ts";
import { taskCommands } from "./task/task.ts";
import { teamCommands } from "./team.ts";
import { tokenCommands } from "./token.ts";
import { top } from "./top/top.ts";
import { ui } from "./ui.ts";
import { usage } from "./usage/usage.ts";
import { version } from "./version.ts";
import { volumeCommands } from "./volume.ts";
import { whatIf } from "./what-if.ts";
import { whyCommands } from "./why.ts";

export const commands: readonly Command[] = [
  start,
  demo,
  demoSharing,
  demoTasks,
  init,
  apply,
  run,
  ...runsCommands,
  ...slurmCommands,
  status,
  top,
  ui,
  ...serviceCommands,
  ...ingressCommands,
  ...volumeCommands,
  ...jobCommands,
  ...agentCommands,
  ...removalCommands,
  ...fleetCommands,
  ...taskCommands,
  logs,
  exec,
  cp,
  portForward,
  proxy,
  ...filesCommands,
  ...secretCommands,
  ...teamCommands,
  ...frameworkCommands,
  ...roleCommands,
  ...claimCommands,
  usage,
  cost,
  audit,
  events,
  ...historyCommands,
  describe,
  ...whyCommands,
  whatIf,
  ...maintenanceCommands,
  ...hookCommands,
  ...loginCommands,
  ...tokenCommands,
  ...aclCommands,
  ...isolationCommands,
  ...clusterCommands,
  ...backupCommands,
  databaseMigrate,
  ...issuerCommands,
  completion,
  version,
  help,
];
