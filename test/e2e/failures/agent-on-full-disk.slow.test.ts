/** An agent on a full disk, on a running cluster: it is offered no work until there is room. */
import { afterAll, describe, expect, test } from "vitest";
import { Operator } from "../../../worker/sdk/operator.ts";
import { requirement } from "../../support/require.ts";
import { empty, fill, smallDisk, unmountSmallDisks } from "../../support/small-disk.ts";
import { endEverything, freePort, newFolder, rimrock, startAgent, until } from "../harness.ts";
import { createCluster } from "../shared-cluster.ts";

const ANSWER = "rimrock.operator.UnavailableAgents";
const root = requirement("root");
afterAll(async () => {
  unmountSmallDisks();
  await endEverything();
});

describe.skipIf(root.missing)(root.title("an agent on a full disk"), () => {
  test("is offered no work and says why, and takes tasks again when there is room", async () => {
    const cluster = await createCluster();
    const disk = smallDisk(newFolder(), { megabytes: 16 });
    const port = String(await freePort());
    startAgent(cluster.url, disk, ["--port", port, "--gc-disk-headroom", "0"]);
    const run = async (...argv: readonly string[]): Promise<readonly [unknown, string]> => {
      const ran = rimrock(argv, { env: { RIMROCK_MASTER: cluster.url } });
      const code = await ran.ended;
      return [code, [...ran.out, ...ran.err].join("\n")];
    };
    const hello = ["run", "--timeout", "3s", "--mem", "32", "--", "echo", "hello"];
    await until(async () => (await run(...hello))[0] === 0, { what: () => "it takes tasks" });
    fill(disk);
    const operator = new Operator({ master: cluster.url });
    const away = async (): Promise<readonly { readonly why?: string }[]> =>
      (await operator.get({ path: "/unavailable-agents", answer: ANSWER })).agents ?? [];
    await until(async () => (await away()).length === 1, { what: () => "it says so" });
    expect((await away())[0]?.why).toMatch(/disk/);
    const [code, text] = await run(...hello);
    expect([code === 0, text.includes("hello\n")]).toEqual([false, false]);
    empty(disk);
    await until(async () => (await away()).length === 0, { what: () => "it is well again" });
    expect(await run(...hello)).toEqual([0, "hello"]);
  });
});
