import { expect, test } from "vitest";
import { Lab } from "./walk/lab.ts";

const sha256 = "0".repeat(64);

test("an upgrade is validated, needs its right, is audited, and names an agent as too old", async () => {
  const lab = await Lab.start();
  // The lab's agent ignores `upgrade`, like those of older releases.
  void lab.serveCalls();
  const agentId = lab.session.agent_id.value;
  const post = (body: object) =>
    lab.json(`/agent/${agentId}/upgrade`, { as: lab.tokens.operator, body });
  const audited = () =>
    lab.site
      .plane()
      .state.tables.audit.rows()
      .map((row) => JSON.stringify(row))
      .filter((row) => row.includes("UPGRADE_AGENT"));
  for (const body of [
    {},
    { sha256: "../x" },
    { sha256, timeout_ms: 999 },
    { sha256, trial_ms: -1 },
  ])
    await expect(post(body)).rejects.toThrow(/^400/);
  await expect(post({ sha256 })).rejects.toThrow(/^501.*too old.*Run the install script/);
  expect(audited()).toEqual([expect.stringContaining(agentId)]);
  await lab.setAcls({
    upgrade_agents: [{ principals: { type: "ANY" }, agents: { type: "NONE" } }],
  });
  await expect(post({ sha256 })).rejects.toThrow(/^403/);
});
