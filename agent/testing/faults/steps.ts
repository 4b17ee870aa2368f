/** Single faults that can be injected again and printed. Each pairs a call with its source text. */
import type { TestCluster } from "../test-cluster.ts";
import type { AgentFault } from "./faults.ts";
import { faultsOf } from "./injector.ts";
import type { Rule } from "./rules.ts";
import { callText, durationText, ruleText } from "./script.ts";

export interface Step {
  /** An expression that does the same as `apply`. */
  readonly text: string;
  apply(cluster: TestCluster): unknown;
  /** The same fault selected by count, for tests whose task IDs differ from run to run. */
  readonly counted?: Step;
  /** The same fault on the first call or event of its name, if this one selects another. */
  readonly first?: Step;
}

export function ruleStep(rule: Rule): Step {
  const selects = Object.keys(rule.options).length > 0;
  return {
    text: ruleText(rule),
    apply: (cluster) => void faultsOf(cluster).add(rule),
    ...(selects && { first: ruleStep({ ...rule, options: {} }) }),
  };
}

export function timedStep(atMs: number, step: Step): Step {
  const time = durationText(atMs);
  return {
    text: `cluster.at(${JSON.stringify(time)}, () => ${step.text})`,
    apply: (cluster) => void cluster.at(time, () => step.apply(cluster)),
  };
}

export function agentStep(name: string, fault: AgentFault, duration: string): Step {
  const callee = `${callText("cluster.agent", name)}.${fault}`;
  if (fault === "drain") {
    const options = { duration };
    return { text: callText(callee, options), apply: (it) => it.agent(name).drain(options) };
  }
  return { text: callText(callee, duration), apply: (it) => it.agent(name)[fault](duration) };
}

export function ownStep(name: string): Step {
  return { text: callText("cluster.inject", name), apply: (cluster) => cluster.inject(name) };
}

export const breakStreamStep: Step = {
  text: "cluster.breakStream()",
  apply: (cluster) => cluster.breakStream(),
};

export const restartMasterStep: Step = {
  text: "cluster.master.restart()",
  apply: (cluster) => void cluster.master.restart(),
};
