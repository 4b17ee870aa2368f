/** An agent remembers which copy of a volume is current. */
import { expect, test } from "vitest";
import {
  decodeVolumeSync,
  encodeVolumeSync,
  VOLUME_SYNC,
} from "../../../worker/protocol/agents/volume-sync.ts";
import { Bench, statuses, task, types, volume } from "./bench.ts";

const record = (key, generation) => ({
  slot: "db",
  key,
  generation,
  role: "r/s",
  agent_id: key,
  hostname: key,
});
const writer = (generation) =>
  task("t1", {
    resources: [volume("here#data")],
    rimrock_terms: { volume_records: [record("here", generation)] },
  });
const moved = { ...record("there", 2), local_keys: ["here"] };

function setTotal(bench, number, resources) {
  const apply_operation = {
    operation_uuid: new Uint8Array(16),
    info: { type: "RESERVE" },
    resources,
  };
  bench.commands({ type: "APPLY_OPERATION", number, apply_operation });
  return bench;
}

function sync(bench, ...records) {
  const ids = { framework_id: { value: "f1" }, executor_id: { value: VOLUME_SYNC } };
  const framework_message = { ...ids, data: encodeVolumeSync({ number: 7, records }) };
  return [
    ...bench.commands({ type: "FRAMEWORK_MESSAGE", framework_message }),
    ...bench.reportsDone(),
  ];
}

const withVolume = () => setTotal(new Bench(), 1n, [volume("here#data")]);
const reported = (effects) =>
  effects.flatMap(({ executorMessages = [] }) =>
    executorMessages.flatMap(({ data }) => decodeVolumeSync(data).records ?? []),
  );

test("a launch on a replaced copy is dropped, also after a reboot, until that copy is attached again", () => {
  const bench = withVolume();
  sync(bench, moved);
  bench.crash([], { hasMachineRestarted: true });
  bench.register();
  const effects = [...bench.run(2, writer(1)), ...bench.reportsDone()];
  expect(types(effects)).not.toContain("LAUNCH");
  expect(statuses(effects)[0].message).toContain("the current one is on agent there");
  expect(reported(effects)).toMatchObject([moved]);
  expect(types(bench.run(3, writer(3)))).toContain("LAUNCH");
});

test.each([
  [1, "KILLING"],
  [3, "RUNNING"],
])("a task of generation %d is %s once generation 2 names another copy", (generation, stage) => {
  const bench = withVolume();
  bench.run(2, writer(generation));
  bench.started(2);
  sync(bench, moved);
  expect([...bench.state.run.values()][0].stage.state).toBe(stage);
});

test("a record outlasts other operations, and goes with the agent's last copy", () => {
  const bench = withVolume();
  sync(bench, moved);
  expect(reported(sync(setTotal(bench, 2n, [volume("here#data"), volume("x")])))).toMatchObject([
    moved,
  ]);
  expect(reported(sync(setTotal(bench, 3n, [volume("x")])))).toEqual([]);
});
