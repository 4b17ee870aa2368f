/** The commands that upgrade, empty or remove an agent. The quick script omits them. */

import { changeEach, yesFlag } from "../../toolkit/change.ts";
import { defineCommand } from "../../toolkit/command.ts";
import { AGENT_HELP, namedAgent } from "../../toolkit/lookup/known-agents.ts";
import { warnOfData } from "./data.ts";
import { agentDrain } from "./drain.ts";
import { agentRetire } from "./retire.ts";
import { agentUpgrade } from "./upgrade.ts";

const agentGone = defineCommand({
  name: "agent gone",
  summary: "Permanently remove agents from the cluster",
  description: `Use this for a machine that will never return. Its tasks are marked as gone, so that their
frameworks can replace them. A connected agent shuts down, and an agent that reconnects later is
rejected. This cannot be undone.

For a machine that still works, use "rimrock agent retire", which moves its data first.
This command only names each volume that it gives up, and how to keep or restore it.
Service instances that you have not restored start elsewhere with empty volumes; the old data
stays on the machine's disk. To use the machine again, start an agent with a new --work-dir.

${AGENT_HELP}`,
  flags: yesFlag,
  operands: { kind: "words", placeholder: "AGENT..." },
  examples: ["rimrock agent gone S1"],
  run: ({ yes }, context) =>
    changeEach(context, {
      noun: "agent",
      resolve: namedAgent,
      done: "is marked as gone and cannot rejoin the cluster",
      warnOf: (id) => warnOfData(context, id),
      question: (names) =>
        `Permanently remove ${names.join(", ")}? Tasks there may be restarted on other agents, without their volumes' data.`,
      call: (value) => ({ type: "MARK_AGENT_GONE", mark_agent_gone: { agent_id: { value } } }),
      yes,
    }),
});

export const removalCommands = [agentUpgrade, agentDrain, agentRetire, agentGone];
