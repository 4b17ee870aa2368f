import { afterEach, expect, test } from "vitest";
import { endEverything, killAndAwaitRestart, startCluster, until } from "../harness.ts";
import { anonymousMegabytes } from "./anonymous-memory.ts";

afterEach(endEverything);

/** It needs about 50 MB, and about 100 MB with the garbage of a start. */
const LIMIT_MB = 75;

test("an idle supervisor releases the memory of each start of the control plane", async () => {
  const cluster = await startCluster({ agents: 0 });
  const held = () => anonymousMegabytes(cluster, "supervisor");
  const untilLight = () =>
    until(() => held() < LIMIT_MB, { what: () => `under ${LIMIT_MB} MB; it holds ${held()} MB` });
  await untilLight();
  await killAndAwaitRestart(cluster, "control-plane");
  await untilLight();

  expect((await fetch(`${cluster.url}/ui/`)).status).toBe(200);
  cluster.child.kill("SIGINT");
  expect(await cluster.ended).toBe(0);
  expect(cluster.err.join("\n")).not.toMatch(/debugger|inspector/i);
});
