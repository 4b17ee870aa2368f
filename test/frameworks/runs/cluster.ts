import { runsCore } from "../../../worker/frameworks/runs/core/core.ts";
import { checkInvariants } from "../../../worker/frameworks/runs/core/invariants.ts";
import { runs } from "../../../worker/frameworks/runs/runs.ts";
import { Operator } from "../../../worker/sdk/operator.ts";
import { inProcessTransport } from "../../../worker/sdk/transport.ts";
import { type ClusterOptions, startCluster } from "../support/cluster.ts";

const step: typeof runsCore.step = (state, stamped) => {
  const outcome = runsCore.step(state, stamped);
  checkInvariants(state);
  return outcome;
};

/** `started` lists every task that has reached an agent. */
export async function startRuns(options: ClusterOptions = {}) {
  const checked = { ...runs, core: { ...runsCore, step } };
  const cluster = await startCluster({ ...options, builtIns: { runs: checked } });
  const started: string[] = [];
  cluster.onLaunch = (task) => {
    started.push(task.id);
    task.run();
  };
  const operator = new Operator({
    master: cluster.url,
    transport: inProcessTransport(cluster.fetch),
  });
  return { cluster, started, operator, api: operator.runs };
}
