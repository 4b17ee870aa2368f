/** Connects a simulated agent to the simulated master and relays, as the edge would. */
import { totalResources } from "../../agent/core/operations.ts";
import { failed } from "../../agent/shell/link/session.ts";
import type { LinkAnswer } from "../../agent/shell/ports.ts";
import { isInService } from "../../worker/core/facts/agent.ts";
import type { RelayId } from "../../worker/protocol/ids.ts";
import { equals } from "../../worker/resources/algebra.ts";
import { parseResources } from "../../worker/resources/parse.ts";
import { err, ok } from "../../worker/std/result.ts";
import type { ControlPlane } from "./agent-node.ts";
import type { MasterAnswer, MasterNode } from "./master-node.ts";
import type { Answering } from "./network.ts";
import type { RelayAnswer, RelayNode } from "./relay-node.ts";

export function clusterLink(master: MasterNode, relay: (id: RelayId) => RelayNode): ControlPlane {
  return {
    serve: {
      register: ({ message }, answering) =>
        master.call({ type: "AGENT_REGISTER", request: message }, via(answering, registration)),
      poll: ({ relayId, message }, answering) =>
        relay(relayId as RelayId).poll(message, via(answering, commands)),
      report: ({ relayId, message }, answering) =>
        relay(relayId as RelayId).report(message, via(answering, receipt)),
    },
    disagreement(state) {
      const row = master.state.tables.agent.get(state.agent.get("agent")?.id ?? "");
      if (row?.connection.state !== "CONNECTED") return "is not CONNECTED";
      if (!isInService(row)) return "is not in service";
      // The agent stores no total before its first operation.
      const total = totalResources(state);
      if (total === undefined) return undefined;
      const parsed = parseResources(total);
      return parsed.ok && equals(parsed.value, row.total) ? undefined : "has a different total";
    },
  };
}

function via<A, B>({ respond, broken }: Answering<B>, convert: (answer: A) => B): Answering<A> {
  return { respond: (answer) => respond(convert(answer)), broken };
}

function registration(answer: MasterAnswer): LinkAnswer<"register"> {
  if (answer.type !== "REPLIED" || answer.reply?.type !== "REGISTERED") return failed(answer.type);
  const { agentId, relayId } = answer.reply;
  return ok({ agent_id: { value: agentId }, relay_id: relayId, poll_hold_seconds: 25 });
}

function commands(answer: RelayAnswer): LinkAnswer<"poll"> {
  return answer.type === "COMMANDS" ? ok({ commands: answer.commands }) : receipt(answer);
}

function receipt(answer: RelayAnswer): LinkAnswer<"report"> {
  if (answer.type !== "REFUSED") return ok({});
  return answer.code === "REGISTER_AGAIN" ? err({ code: answer.code }) : failed(answer.code);
}
