/** What a task was launched to run, as long as it lives. */
import { expect, test } from "vitest";
import { getTaskCommand } from "../../../worker/core/operator/rimrock/reads.ts";
import { play } from "../../scenarios/play.ts";
import { World } from "../../scenarios/world.ts";

function read(world: World, task_id: string): unknown {
  const get_task_command = { framework_id: world.frameworkId("f1"), task_id };
  const reading = getTaskCommand(world.host.state, 0, {
    type: "GET_TASK_COMMAND",
    get_task_command,
  });
  for (;;) {
    const { done, value } = reading.next();
    if (done === true) return value.ok ? value.value.task_command : value.error.code;
  }
}

test("a task's command is told without its environment, and not after its end", () => {
  const world = new World();
  play(world, "framework f1 --roles=web");
  play(world, "agent a1 cpus=4 mem=1024 disk=100");
  const resources = [{ name: "cpus", type: "SCALAR", scalar: { value: 1 } }];
  const variables = [{ name: "PASSWORD", value: "secret" }];
  const command = { shell: false, value: "cat", arguments: ["cat", "a b"] };
  const info = {
    name: "t1",
    task_id: { value: "t1" },
    agent_id: { value: "$a1" },
    resources,
    command: { ...command, environment: { variables } },
  };
  const operations = [{ type: "LAUNCH", launch: { task_infos: [info] } }];
  const accept = { offer_ids: [{ value: "$o1" }], operations };
  play(world, `scheduler f1 ${JSON.stringify({ type: "ACCEPT", accept })}`);
  expect(read(world, "t1")).toEqual(command);
  expect(read(world, "t2")).toBe("TASK_NOT_ALIVE");
  play(world, "got a1");
  play(world, "update a1 f1 t1 TASK_FINISHED");
  play(world, "acknowledge f1 t1");
  expect(read(world, "t1")).toBe("TASK_NOT_ALIVE");
});
