import { expect, test } from "vitest";
import { openShell } from "./shell.ts";

test("the sharing demo rejects the flags that name an existing cluster", async () => {
  const { cluster, start } = await openShell();
  const flags = { master: cluster.url, context: "prod", cluster: "blue" };
  for (const [flag, value] of Object.entries(flags)) {
    const { code, err } = await start(`demo sharing --${flag} ${value}`).end();
    expect(code).toBe(2);
    expect(err).toContain(`only on its own cluster: remove --${flag}`);
  }
});

test("the demo with --keep rejects an existing cluster, and --json", async () => {
  const { cluster, start } = await openShell();
  for (const flag of [`--master ${cluster.url}`, "--cluster blue", "--json"]) {
    const { code, err } = await start(`demo --keep ${flag}`).end();
    expect(code).toBe(2);
    expect(err).toContain(`remove ${flag.split(" ")[0]}`);
  }
});
