/** A Python executor's options must become what the same options of a run become. */
import { afterAll, describe, expect, test } from "vitest";
import { parseRun } from "../../worker/frameworks/runs/definition.ts";
import { needsOf } from "../../worker/frameworks/runs/launch.ts";
import { commandInfo, containerInfo } from "../../worker/sdk/run-task.ts";
import { endEverything, succeed } from "../e2e/harness.ts";
import { requirement } from "../support/require.ts";
import { python } from "./python/programs.ts";

const needs = requirement("python");
afterAll(endEverything);

/** Evaluates a Python expression for each input, which it gets as `it`. */
async function evaluate(expression: string, inputs: readonly unknown[]) {
  const script = `import json, sys
from rimrock._pool_needs import Needs
def applied(needs):
    executor = {"command": {"environment": {"variables": []}}}
    if needs.image:
        image = {"type": "DOCKER", "docker": {"name": needs.image}}
        executor["container"] = {"type": "MESOS", "mesos": {"image": image}}
    needs.apply({"executor": executor})
    return executor
for it in json.loads(sys.argv[1]):
    try: print(json.dumps(${expression}))
    except (TypeError, ValueError) as error: print(json.dumps(str(error)))`;
  const { out } = await succeed(python(["-c", script, JSON.stringify(inputs)]));
  return out.map((line) => JSON.parse(line));
}

function asRun(options: object) {
  const camel = (name: string) => name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());
  const fields = Object.entries(options).map(([name, value]) => [camel(name), value]);
  return parseRun({ command: "true", ...Object.fromEntries(fields) });
}

const VALID = [
  {},
  { user: "alice", secrets: { A: "db", B: "/team/db:a:b" } },
  { secret_files: { "keys/a": "db:key" } },
  { secret_files: { "/key": "db" } },
  { volumes: ["/srv/a:a", "/srv/b:/b:ro", "/srv/c:/c:RW"] },
  { volumes: [{ hostPath: "/a:b", containerPath: "/a", mode: "ro" }] },
  { volumes: [{ secret: "db", path: "key" }] },
  { image: "private/a:1", image_secret: "login" },
  { image: `rimrock.internal/build@sha256:${"0".repeat(64)}`, volumes: ["/srv/a:/a"] },
];

const INVALID = [
  [{ volume: [] }, "unexpected keyword argument 'volume'"],
  [{ volumes: "/a:/a" }, "must be a list"],
  [{ volumes: ["/a"] }, "must be HOST_PATH:PATH"],
  [{ volumes: ["./a:/a"] }, "absolute path on the agent"],
  [{ volumes: [{ name: "data", size: "1G" }] }, "cannot mount"],
  [{ volumes: [{ hostPath: "/a", containerPath: "/a", readOnly: "yes" }] }, "cannot mount"],
  [{ volumes: [{ hostPath: "/a", containerPath: "/a", mode: "r" }] }, "cannot mount"],
  [{ volumes: [{ secret: "a", path: "k" }], secret_files: { k: "b" } }, "'k' twice"],
  [{ secrets: ["A"] }, "secrets must be a dictionary"],
  [{ secrets: { "A-B": "db" } }, "'A-B' in secrets"],
  [{ secrets: { A: "swordfish!" } }, "SECRET or SECRET:KEY"],
  [{ secret_files: { key: "swordfish!" } }, "SECRET or SECRET:KEY"],
  [{ secret_files: { key: ["swordfish"] } }, "SECRET or SECRET:KEY"],
  [{ secret_files: { "": "db" } }, "cannot mount"],
  [{ image_secret: "login" }, "needs an image"],
  [{ image: "a", image_secret: "" }, "SECRET or SECRET:KEY"],
  [{ gpu_model: "a100" }, "need gpus"],
  [{ gpu_memory: "40G" }, "need gpus"],
  [{ gpus: 1, gpu_model: ["a100"] }, "gpu_model must be a string"],
  [{ gpus: 1, gpu_model: "" }, "1 to 64 characters"],
  [{ gpus: 1, gpu_model: "a".repeat(65) }, "1 to 64 characters"],
  [{ gpus: 1, gpu_memory: "much" }, "gpu_memory must be a size"],
  [{ gpus: 1, gpu_memory: 0 }, "gpu_memory must be a size"],
] as const;

describe.skipIf(needs.missing)(needs.title("the options of a Python executor"), () => {
  test("give the variables, container and abilities of a run", async () => {
    const seen = await evaluate("[applied(Needs(**it)), Needs(**it).claim_fields()]", VALID);
    const expected = VALID.map((options) => {
      const run = asRun(options).value;
      const { environment = { variables: [] }, user } = commandInfo(run, run.user);
      const executor = { command: { environment, user }, container: containerInfo(run) };
      return [executor, { abilities: needsOf(run).abilities }];
    });
    expect(seen).toEqual(expected);
  });

  test("are rejected where a run's are, and no message quotes a secret", async () => {
    const inputs = INVALID.map(([options]) => options);
    expect(inputs.filter((it) => asRun(it).ok)).toEqual([]);
    const messages = await evaluate("bool(Needs(**it))", inputs);
    expect(messages).toEqual(INVALID.map(([, text]) => expect.stringContaining(text)));
    expect(messages.join()).not.toContain("swordfish");
  });

  test("claim the GPU model as literal text, and the memory less the driver's part", async () => {
    const options = { gpus: 1, gpu_model: "H100 (PCIe)", gpu_memory: "80G" };
    const [{ groups }] = await evaluate("Needs(**it).claim_fields()['constraints']", [options]);
    expect(groups[0].attribute_constraints).toMatchObject([
      { predicate: { text_matches: { regex: "(?i).*H100 \\(PCIe\\).*" } } },
      { selector: { attribute_name: "gpu.memory" }, rimrock_minimum: 81_408 },
    ]);
  });

  test("accept only offers with such a GPU, and only a claim's if an ability counts", async () => {
    const attributes = [
      { name: "gpu.model", text: { value: "NVIDIA H100" } },
      { name: "gpu.memory", scalar: { value: 81_559 } },
    ];
    const cases = [
      [{}, {}, true],
      [{ gpu_model: "h100", gpu_memory: "80G" }, { attributes }, true],
      [{ gpu_model: "a100" }, { attributes }, false],
      [{ gpu_memory: 81_560 }, { attributes }, false],
      [{ gpu_model: "h100" }, {}, false],
      [{ volumes: ["/a:/a"] }, {}, false],
      [{ volumes: ["/a:/a"] }, { rimrock_terms: { claim_id: "c" } }, true],
    ];
    const seen = await evaluate("Needs(gpus=1, **it[0]).accepts(it[1])", cases);
    expect(seen).toEqual(cases.map((it) => it[2]));
  });
});
