/** Which images the agent removes from a private Docker daemon. */
import assert from "node:assert/strict";
import { onTestFinished, test } from "vitest";
import { Engine } from "../../../agent/containerizer/docker/engine.ts";
import { PulledImages } from "../../../agent/containerizer/docker/pulled-images.ts";
import { startDockerDaemon } from "../../support/docker-daemon.ts";
import { startImageRegistry } from "../../support/image-registry.ts";
import { requirement } from "../../support/require.ts";
import { dockerSpec, inLab, start } from "./harness.ts";

const docker = requirement("docker");
const title = docker.title("a prune removes only the unused images that the agent has pulled");

test.skipIf(docker.missing)(title, async () => {
  const [daemon, registry] = [await startDockerDaemon(), await startImageRegistry()];
  onTestFinished(() => Promise.all([registry.close(), daemon.remove()]), 60_000);
  process.env.RIMROCK_TEST_DOCKER = daemon.socketPath;
  const dockerOf = (over) => ({ docker: dockerSpec(over) });
  await inLab("docker", async (lab) => {
    const names = ["old", "moved", "running", "spared", "operators"];
    const imageOf = (name) => `${registry.host}/public/${name}:1`;
    const push = (name, version = 1) =>
      registry.push(`public/${name}:1`, {
        layers: [daemon.files],
        config: { Env: [`V=${name}${version}`] },
      });
    for (const name of names) push(name);
    await daemon.call("POST", `/images/create?fromImage=${imageOf("operators")}`);
    const all = async () => (await daemon.call("GET", "/images/json")).map((it) => it.Id);
    const before = await all();
    const use = async (name) => {
      const spec = await start(
        lab,
        "sleep 1000",
        dockerOf({ image: imageOf(name), forcePull: true }),
      );
      if (name !== "running") await lab.containerizer.remove(spec.containerId);
    };
    for (const name of names) await use(name);
    push("moved", 2);
    await use("moved");
    // As after a restart of the agent.
    const engine = new Engine(daemon.socketPath);
    const pulled = new PulledImages(engine, lab.options.runtimeDirectory, assert.fail);
    assert.ok(await pulled.directory());
    const { images } = await pulled.prune([imageOf("spared")]);
    assert.deepEqual(images, ["old", "moved", "moved"].map(imageOf));
    const left = await all();
    assert.deepEqual(
      [left.length, before.filter((id) => !left.includes(id))],
      [before.length + 2, []],
    );
  });
});
