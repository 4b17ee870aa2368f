/** Shows whether an agent needs the control plane's version, and gives it that version. */

import { useRef, useState } from "hono/jsx/dom";
import { shortDigest } from "../../../protocol/agents/agent-upgrade.ts";
import type { ListedAgent } from "../../../protocol/records/lists.ts";
import type { UpgradeOutcome } from "../../../sdk/agent-operations/rollout.ts";
import { planUpgrade, type UpgradePlan } from "../../../sdk/agent-operations/upgrade.ts";
import type { OperationCallbacks } from "../../../sdk/operation.ts";
import { operator } from "../../client/operator.ts";
import { useRead } from "../../client/read.ts";
import { Confirm } from "../../parts/dialog.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { useOperation } from "../../parts/operation.tsx";
import { type NamedAgent, operandOf } from "./operand.ts";

export function UpgradeDialog(agent: NamedAgent & Pick<ListedAgent, "rimrock_version">) {
  const { id, hostname, rimrock_version: version } = agent;
  const { run, log } = useOperation();
  const [isRunning, setIsRunning] = useState(false);
  const planned = useRef<UpgradePlan>(null);
  const read = useRead(
    async () => {
      const plan = planned.current ?? (await planUpgrade(operator, { agents: [id] }));
      const [outcome] = await plan.preview();
      // Planning downloads the whole agent, so it is repeated only while this agent is not ready.
      planned.current =
        outcome?.result === "OUTDATED" || outcome?.result === "CURRENT" ? plan : null;
      return { sha256: plan.sha256, outcome };
    },
    // An upgrade that another tab has started restarts the agent twice.
    { on: isRunning ? [] : { types: ["agent"], agent: id } },
  );
  const upgrade = async ({ signal, onProgress }: OperationCallbacks): Promise<string> => {
    const onStart = () =>
      onProgress?.(`Waiting for ${hostname} to restart and try the new version`);
    const plan = await planUpgrade(operator, { agents: [id] }, { signal, onStart });
    const [{ result, why = "" } = { result: "UNTRIED" }] = await plan.run();
    if (result === "CURRENT") return `${hostname} is already up to date`;
    if (result === "UPGRADED") return `Upgraded ${hostname}. ${why}`;
    throw new Error(`${hostname} was not upgraded: ${why}`);
  };
  const act = (): Promise<string> => {
    setIsRunning(true);
    return run(upgrade).finally(() => setIsRunning(false));
  };
  const show = ({ sha256, outcome }: { sha256: string; outcome: UpgradeOutcome | undefined }) => {
    if (!isRunning && outcome?.result === "CURRENT") return <p>This agent is up to date.</p>;
    if (!isRunning && outcome?.result !== "OUTDATED")
      return <p class="warning">This agent cannot be upgraded now: {outcome?.why}</p>;
    return (
      <div>
        <ol class="agent-steps" aria-label="Plan">
          <li>
            Download the control plane's agent (build <code>{shortDigest(sha256)}</code>), and check
            the machine with it.
          </li>
          <li>Restart the agent. Tasks keep running, but open terminal sessions close.</li>
          <li>
            Keep the new version if it passes its trial, or roll back to{" "}
            {version ?? "the current one"}.
          </li>
        </ol>
        <p>
          If this page closes halfway, the machine finishes or rolls back by itself.{" "}
          <strong>Choosing Upgrade again is safe.</strong>
        </p>
      </div>
    );
  };
  return (
    <Confirm
      label="Upgrade"
      isReady={!read.error && read.data?.outcome?.result === "OUTDATED"}
      command={["agent", "upgrade", operandOf(agent)]}
      act={act}
    >
      <Loaded read={read} what="the agent's version" show={show} />
      {log}
    </Confirm>
  );
}
