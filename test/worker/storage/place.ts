/** The local platform ignores locations and has no jurisdictions, so the namespaces are fakes. */
import { expect, test } from "vitest";
import { directoryOf, stubsOf } from "../../../worker/objects/env.ts";
import type { RelayId } from "../../../worker/protocol/ids.ts";

test.each([
  [{}, "anywhere", undefined],
  [{ RIMROCK_JURISDICTION: "", RIMROCK_LOCATION: "" }, "anywhere", undefined],
  [{ RIMROCK_LOCATION: "weur" }, "anywhere", "weur"],
  [{ RIMROCK_JURISDICTION: "eu" }, "eu", undefined],
  [{ RIMROCK_LOCATION: "apac-ne" }, "anywhere", "apac-ne"],
  [{ RIMROCK_JURISDICTION: "eu", RIMROCK_LOCATION: "eeur" }, "eu", "eeur"],
])("every stub is made in the deployment's place: %j", async (place, area, hint) => {
  const made: unknown[] = [];
  const namespace = (kind: string, within = "anywhere"): DurableObjectNamespace =>
    ({
      jurisdiction: (name: string) => namespace(kind, name),
      idFromName: (name: string) => `${within} ${name}`,
      get: (id: string, options?: { locationHint: string }) => {
        made.push([kind, id, options?.locationHint]);
        return { listing: () => {} };
      },
    }) as unknown as DurableObjectNamespace;
  const env = {
    ...place,
    MASTER: namespace("master"),
    RELAY: namespace("relay"),
    FRAMEWORK: namespace("framework"),
    DIRECTORY: namespace("directory"),
  };
  const stubs = stubsOf(env, "default");
  stubs.master();
  stubs.relay("relay-0" as RelayId);
  stubs.framework("runs");
  await directoryOf(env).listing();
  expect(made).toEqual([
    ["master", `${area} default`, hint],
    ["relay", `${area} default/relay-0`, hint],
    ["framework", `${area} default/runs`, hint],
    ["directory", `${area} directory`, hint],
  ]);
});
