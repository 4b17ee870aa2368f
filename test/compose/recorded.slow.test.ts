import { readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { describe, expect, test } from "vitest";
import { requirement } from "../support/require.ts";
import { record, recordingsIn } from "./recorded.ts";

const compose = requirement("compose");
const folder = fileURLToPath(new URL(".", import.meta.url));

describe.skipIf(compose.missing)(compose.title("the recordings of `compose config`"), () => {
  const names = readdirSync(folder).filter((name) => name.endsWith(".recorded.yaml"));
  test.for(names)("in %s equal the output of the real Compose", (name) => {
    for (const { files, outputs } of recordingsIn(folder + name))
      for (const [command, output] of Object.entries(outputs))
        expect(record(files, command), files["compose.yaml"]).toBe(output);
  });
});
