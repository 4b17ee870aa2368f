/** Connects a simulated agent to the simulated master and relays, as the edge would. */
import { totalResources } from "../../agent/core/operations.ts";
import { failed } from "../../agent/host/link/session.ts";
import type { LinkAnswer } from "../../agent/host/ports.ts";
import type { ControlPlane as MemoryPlane } from "../../agent/testing/hosts/control-plane.ts";
import { wireIn } from "../../agent/testing/hosts/sockets.ts";
import { isInService } from "../../worker/core/facts/agent.ts";
import type * as ports from "../../worker/ports/ports.ts";
import type { RelayId } from "../../worker/protocol/ids.ts";
import { equals } from "../../worker/resources/algebra.ts";
import { parseResources } from "../../worker/resources/parse.ts";
import { defined } from "../../worker/std/assert.ts";
import { err, ok } from "../../worker/std/result.ts";
import type { ControlPlane } from "./agent-node.ts";

export function clusterLink(plane: MemoryPlane): ControlPlane {
  const { master, relay } = plane.cluster;
  return {
    serve: {
      register: ({ message }, { respond, broken }) => {
        const applied = master.apply({}, { type: "AGENT_REGISTER", request: message });
        applied.then(registration).then(respond, broken);
      },
      poll: ({ relayId, message }, { respond, broken }) => {
        const id = relayId as RelayId;
        relay(id).poll(id, message).then(commands).then(respond, broken);
      },
      report: ({ relayId, message }, { respond, broken }) => {
        const id = relayId as RelayId;
        const bytes = 500 * (message.updates?.length ?? 0);
        relay(id).report(id, message, bytes).then(receipt).then(respond, broken);
      },
    },
    async acceptSocket(path) {
      const id = path.split("/").at(-2) as RelayId;
      return defined(wireIn(await relay(id).openSocket(id, {})), "a relay accepts sockets");
    },
    disagreement(state) {
      const row = plane.state.tables.agent.get(state.agent.get("agent")?.id ?? "");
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

function registration(answer: ports.Applied): LinkAnswer<"register"> {
  if (answer.type !== "REPLIED" || answer.reply.type !== "REGISTERED") return failed(answer.type);
  const { agentId, relayId } = answer.reply;
  return ok({
    agent_id: { value: agentId },
    relay_id: relayId,
    poll_hold_seconds: 25,
    pushes_endpoints: true,
  });
}

function commands(answer: ports.PollAnswer): LinkAnswer<"poll"> {
  if (answer.type !== "COMMANDS") return receipt(answer);
  return ok({ commands: answer.commands, endpoints: answer.endpoints });
}

function receipt(answer: ports.LinkAnswer): LinkAnswer<"report"> {
  if (answer.type !== "REFUSED") return ok({});
  return answer.code === "REGISTER_AGAIN" ? err({ code: answer.code }) : failed(answer.code);
}
