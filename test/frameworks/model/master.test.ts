import { expect, test } from "vitest";
import { changeFile } from "../../../worker/frameworks/services/model/changes.ts";
import { instancesOf } from "../../../worker/protocol/services/run-spec.ts";
import { fc, searched } from "../../support/search.ts";
import { startCluster } from "../support/cluster.ts";
import { rimrock } from "./definitions.ts";
import { mutants } from "./mutants.ts";
import { SAMPLES } from "./samples.ts";

const resources = "cpus:100;mem:100000;disk:100000;ports:[31000-32000]";

async function clusterWithSecrets() {
  const agents = [1, 2].map((number) => ({
    hostname: `node${number}`,
    resources,
    attributes: "rack:a",
  }));
  const cluster = await startCluster({ agents });
  for (const name of ["/prod/db", "registry"]) {
    const answer = await cluster.request("PUT", `/secrets/${encodeURIComponent(name)}`, {
      value: "e30=",
    });
    expect(answer.status).toBe(200);
  }
  return cluster;
}

test("the master launches the tasks of every sample", async () => {
  const cluster = await clusterWithSecrets();
  await cluster.request("POST", "/services?anyway=true", SAMPLES);
  await cluster.advance(30_000);
  const { services } = (await cluster.request("GET", "/services")).json;
  expect(services).toMatchObject(SAMPLES.map(() => ({ state: "running" })));
});

test("the master finds no task of an accepted definition invalid", async () => {
  const small = mutants.filter((file) => {
    const changed = changeFile(file, rimrock());
    return changed.ok && changed.value.specs.every((spec) => instancesOf(spec) < 5);
  });
  const property = fc.asyncProperty(small, async (file) => {
    const cluster = await clusterWithSecrets();
    expect((await cluster.request("POST", "/services?anyway=true", file)).status).toBeLessThan(300);
    await cluster.settle();
    for (const { id } of (await cluster.request("GET", "/services")).json.services) {
      const { last_failure } = (await cluster.request("GET", `/services/service?id=${id}`)).json;
      // A damaged sample may name a secret that the cluster lacks.
      if (last_failure !== undefined) expect(last_failure.message).toMatch(/does not exist/);
    }
  });
  await fc.assert(property, { numRuns: searched(4), endOnFailure: true });
});
