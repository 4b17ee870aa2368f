import { expect, test } from "vitest";
import { shownChange } from "../../../worker/protocol/records/event-text.ts";
import { hostLabels, mergeFailures } from "../../../worker/sdk/placement/failure-text.ts";

const [first, second] = ["S0", "S1"].map((id) => `0b1c2d3e-0000-4000-8000-0123456789ab-${id}`);

test("agents that share a hostname are listed with their short IDs", () => {
  const [merged] = mergeFailures(
    [first, second].map((id = "") => ({
      phrase: "full",
      agents: 1,
      hostnames: ["vm"],
      agentIds: [id],
    })),
  );
  const { hostnames = [], agentIds = [] } = merged ?? {};
  expect(hostLabels({ hostnames, agent_ids: agentIds })).toEqual(["vm (S0)", "vm (S1)"]);
  expect(hostLabels({ hostnames: ["vm"] })).toEqual(["vm"]);
});

test("the audit log shows an agent's short ID and state, and other subjects unchanged", () => {
  const change = { subject: `agent ${second}`, field: "service", before: "ACTIVE" };
  expect(shownChange(change)).toEqual({ subject: "agent S1", field: "state", before: "ACTIVE" });
  const other = { subject: "hook a-S1", field: "service" };
  expect(shownChange(other)).toEqual(other);
});
