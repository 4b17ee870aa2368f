import { AGENT_LOG_PATH } from "../../../../worker/protocol/files/task-output.ts";
import { agentLabel } from "../../../../worker/protocol/ids.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import type { AgentPlace } from "../../../../worker/sdk/task-io/agent-files.ts";
import { readLog } from "../../../../worker/sdk/task-io/read-log.ts";
import { defineCommand, fail, oneOperand } from "../../toolkit/command.ts";
import { AGENT_HELP, findAgent } from "../../toolkit/lookup/known-agents.ts";
import { untilInterrupted } from "../../toolkit/tasks/log-view.ts";
import { eventSink, textSink } from "../../toolkit/tasks/task-place.ts";
import { warn } from "../../toolkit/terminal/print.ts";

export const agentLogs = defineCommand({
  name: "agent logs",
  summary: "Show the recent log of an agent process",
  description: `Each agent keeps the last 1 to 2 MB of its own log, even across restarts. For the output of a
task, use "rimrock logs".

${AGENT_HELP}`,
  flags: {
    follow: { kind: "switch", short: "f", help: "follow the log until Ctrl-C" },
    tail: { kind: "integer", placeholder: "N", help: "show only the last N lines", minimum: 0 },
  },
  operands: { kind: "words", placeholder: "AGENT" },
  examples: ["rimrock agent logs S1", "rimrock agent logs -f --tail 20 node-7.example"],
  run: async ({ follow, tail }, context) => {
    const { operator, terminal, json } = context;
    const usage = "specify one agent, by hostname or ID; see: rimrock agent list";
    const agent = await findAgent(operator, oneOperand(context, usage));
    const agentId = agent.id;
    const place = { agentId, path: AGENT_LOG_PATH };
    if (!(await exists(operator, place))) {
      fail(
        `agent ${agentLabel(agent)} has no log: its disk is full, or its version is too old to keep one (see: rimrock agent upgrade)`,
      );
    }
    const sink = json
      ? eventSink((text) =>
          terminal.out(`${JSON.stringify({ event: "LOG", agent: agentId, text })}\n`),
        )
      : textSink(terminal, "stdout", undefined);
    const onGap = (): void =>
      warn(
        context,
        "some log lines are missing: the agent rotated its log before this command could read them",
      );
    return await untilInterrupted(context, async (signal) => {
      const view = { follow, tail, signal, onGap, ended: new Promise<void>(() => {}) };
      for await (const { data } of readLog(operator, place, view)) sink.write(data);
      sink.end();
      return 0;
    });
  },
});

async function exists(operator: Operator, { agentId, path }: AgentPlace): Promise<boolean> {
  try {
    await operator.readFile(agentId, { path, offset: 0, length: 0 });
    return true;
  } catch (error) {
    if (SchedulerError.is(error, "NOT_FOUND")) return false;
    throw error;
  }
}
