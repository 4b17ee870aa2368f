/** Slurm's commands, used from a shell, on a cluster with two real agents. */
import { afterAll, beforeAll, test } from "vitest";
import { endEverything } from "../harness.ts";
import { createCluster } from "../shared-cluster.ts";
import { joinSlurmNodes, play, sessionsOf, type Variables } from "./sessions.ts";

let variables: Variables = {};

beforeAll(async () => {
  variables = await joinSlurmNodes((await createCluster()).url, 2, [
    "partition:fast;avx512:true;ssd:true",
    "ssd:true",
  ]);
});
afterAll(endEverything);

test.concurrent.for(
  [...sessionsOf("shared"), ...sessionsOf("own")].map((it) => [it.title, it] as const),
)("%s", async ([, session], { expect }) => {
  expect(await play(session, variables)).toBe(session.output);
});
