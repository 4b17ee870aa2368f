import { expect, test } from "vitest";
import { startEngine, WITH_VOLUME } from "./engine.ts";

test.each([{}, WITH_VOLUME])("a member of %j learns whether it replaces another", async (more) => {
  const { cluster, ...engine } = await startEngine(2);
  const starts: string[] = [];
  cluster.onLaunch = (task) => {
    const variables = task.info.command?.environment?.variables ?? [];
    const of = (name: string) =>
      variables.find((it) => it.name === `RIMROCK_MEMBER_${name}`)?.value;
    starts.push(`${of("INDEX")} ${of("START")}`);
    task.run();
  };
  const after = async (change: unknown) => {
    await change;
    await cluster.advance(10_000);
    return starts.splice(0).sort();
  };
  const deploy = (instances: number, cmd = "v1") =>
    engine.deploy({ ...more, cmd, instances, rimrock: { set: {} } });
  const first = () =>
    engine
      .state()
      .instances.rows()
      .filter(({ member }) => member === 0)
      .map(({ id }) => id);
  const kill = (wipe: boolean) => engine.send({ type: "KILL", instanceIds: first(), wipe });
  expect(await after(deploy(2))).toEqual(["0 first", "1 first"]);
  expect(await after(kill(false))).toEqual(["0 again"]);
  expect(await after(kill(true))).toEqual(["0 replacement"]);
  expect(await after(deploy(2, "v2"))).toEqual(["0 again", "1 again"]);
  await after(deploy(1, "v2"));
  const returning = more === WITH_VOLUME ? "1 again" : "1 first";
  expect(await after(deploy(3, "v2"))).toEqual([returning, "2 first"]);
});
