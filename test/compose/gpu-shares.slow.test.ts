/** Which kind of GPU a Compose service gets. */
import { describe, expect, test } from "vitest";
import { GPU_SHARE } from "../../worker/protocol/agents/gpu-attributes.ts";
import { machine } from "../frameworks/api/project.ts";
import { requirement } from "../support/require.ts";
import { open, web } from "./in-memory.ts";

const compose = requirement("compose");
const agent = (name, gpus) => {
  const plain = machine(name, 8, { attributes: `gpu.model:${name}` });
  return { ...plain, resources: `${plain.resources};${gpus}` };
};
const [WHOLE, SHARED] = [agent("a100", "gpus:2"), agent("t4", `${GPU_SHARE}:4`)];
const ONE = "gpus: [{count: 1}]";
const kindOf = ({ gpus, devices }) => [gpus ?? 0, devices?.[GPU_SHARE] ?? 0];

describe.skipIf(compose.missing)(compose.title("a Compose service with a GPU"), () => {
  test.each([
    [ONE, [0, 1], "t4"],
    ["gpus: [{count: 2}]", [2, 0], "a100"],
    [`${ONE}, x-rimrock: {gpus: 1}`, [1, 0], "a100"],
    [`${ONE}, x-rimrock: {gpuModel: a100}`, [1, 0], "a100"],
    [`${ONE}, x-rimrock: {constraints: [[hostname, IS, a100]]}`, [1, 0], "a100"],
    ["devices: [amd.com/gpu=0]", [1, 0], "a100"],
    [`${ONE}, x-rimrock: {gpuModel: t4}`, [0, 1], "t4"],
  ])("with %s gets %j whole and shared GPUs on %s", async (keys, kind, host) => {
    const { apply, stored, hosts } = await open(web(keys), {}, [WHOLE, SHARED]);
    const { err } = await apply();
    expect([kindOf(await stored("web")), hosts()], err).toEqual([kind, [host]]);
    expect(err.includes("shares a GPU")).toBe(host === "t4");
    expect((await apply()).out).toContain("No changes");
  });

  test("keeps its whole GPU when an agent with shares joins", async () => {
    const { apply, cluster } = await open(web(ONE), {}, [WHOLE]);
    await apply();
    await cluster.addAgent(SHARED);
    expect((await apply()).out).toContain("No changes");
  });
});
