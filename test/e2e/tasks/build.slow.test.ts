/** `build` and large `files`, from Docker through workerd's R2 to a real agent. */
import { createHash, randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { STORED_IMAGE } from "../../../worker/protocol/files/blobs.ts";
import { Operator } from "../../../worker/sdk/index.ts";
import { type DockerDaemon, startDockerDaemon, TEST_IMAGE } from "../../support/docker-daemon.ts";
import { digestOf } from "../../support/image-registry.ts";
import { requirement } from "../../support/require.ts";
import {
  endEverything,
  freePort,
  says,
  startCluster,
  startProcess,
  type TestCluster,
  textOf,
} from "../harness.ts";
import { builtApp } from "./built-app.ts";

const needs = requirement("docker");

describe.skipIf(needs.missing || requirement("cgroups").missing)(needs.title("build"), () => {
  let cluster: TestCluster;
  let docker: DockerDaemon;
  let operator: Operator;
  let token: string;
  const newApp = (RIMROCK_TOKEN = token) => builtApp(cluster.url, docker, { RIMROCK_TOKEN });

  beforeAll(async () => {
    docker = await startDockerDaemon();
    cluster = await startCluster({
      args: ["--containerizer", "cgroups"],
      env: { RIMROCK_OPEN: "no" },
    });
    token = readFileSync(join(cluster.dataDir, "admin-token"), "utf8").trim();
    operator = new Operator({ master: cluster.url, credentials: { token } });
  }, 180_000);

  afterAll(async () => {
    cluster?.child.kill("SIGINT");
    await cluster?.ended;
    await endEverything();
    await docker?.remove();
  }, 60_000);

  test("a group's image is built once, and only what changed is uploaded", async () => {
    const { write, cli } = newApp();
    // The volume makes the default role `marathon`.
    const volumes = [{ shared: "media", path: "/media", size: 10 }];
    const apps = ["web", "worker"].map((id) => ({ id, build: ".", cpus: 0.1, volumes }));
    write("shop.json", { id: "/shop", apps });
    const planned = await cli("apply shop.json --dry-run");
    expect(planned).toContain("the image of /shop/web was not built");
    expect(planned).not.toMatch(/Building|Upload/);

    const first = await cli("apply shop.json --timeout 60s");
    expect(first.match(/^Building|Uploaded layer .../gm)).toEqual([
      "Building",
      "Uploaded layer 1/2",
      "Uploaded layer 2/2",
    ]);
    expect(await cli("service logs /shop/worker")).toContain("first");

    expect(await cli("apply shop.json --timeout 60s")).not.toContain("Upload");
    expect((await operator.services.get("/shop/web")).version_number).toBe(1);

    write("data", "second\n");
    const second = await cli("apply shop.json --timeout 60s");
    expect(second.match(/Uploaded layer .../g)).toEqual(["Uploaded layer 2/2"]);
    expect(await cli("service logs /shop/web")).toContain("second");

    write("Dockerfile", "FROM scratch\nCOPY absent /\n");
    await expect(cli("apply shop.json")).rejects.toThrow(/absent.*docker build failed/s);
    expect((await operator.services.get("/shop/web")).version_number).toBe(2);
  }, 180_000);

  test("a job gets its build's options, and files beyond the inline limit", async () => {
    const { write, cli } = newApp();
    const large = randomBytes(9_000_000);
    write("large", large);
    const dockerfileInline = `FROM ${TEST_IMAGE} AS wanted\nARG A\nENV B=$A\nFROM scratch\nCOPY absent /`;
    write("job.json", {
      name: "sum",
      build: { dockerfileInline, target: "wanted", args: { A: "a $b --c" } },
      files: ["large"],
      volumes: ["./large:/large:ro"],
      command: 'echo "$B" $(md5sum /large)',
    });
    expect(await cli("job create job.json")).toContain("Uploaded the files of sum");
    await cli("job run sum --wait");
    const sum = createHash("md5").update(large).digest("hex");
    expect(await cli("job logs sum")).toContain(`a $b --c ${sum}`);
  }, 120_000);

  test("job create uploads a large --file, unless it only plans", async () => {
    const { write, cli } = newApp();
    const large = randomBytes(200_000);
    write("large", large);
    const add = (flags: string) => cli(`job create flagged --file large ${flags} -- md5sum large`);
    expect(await add("--plan")).not.toContain("Upload");
    expect(await add("--yes")).toContain("Uploaded the files of flagged");
    await cli("job run flagged --wait");
    expect(await cli("job logs flagged")).toContain(createHash("md5").update(large).digest("hex"));
  }, 120_000);

  test("a team gets neither another team's image nor its layers from the agent's cache", async () => {
    const [red, blue] = await Promise.all(
      ["red", "blue"].map(async (role) => {
        const made = await operator.tokens.create({
          kind: "framework",
          principal: role,
          roles: [role],
        });
        return newApp(made.token);
      }),
    );
    const command = "cat /data";
    red.write("data", "only for red\n");
    const own = await red.run({ build: { tags: ["red:1"] }, command });
    expect(own).toContain("only for red");
    const [image] = /rimrock.internal\S+[\da-f]{64}/.exec(own);
    const denied = /does not store sha256:\w+ for the team 'blue'/;
    expect(await blue.run({ image, command })).toMatch(denied);

    const { RootFS, Architecture } = await docker.call("GET", "/images/red:1/json");
    const config = Buffer.from(
      JSON.stringify({ architecture: Architecture, rootfs: { diff_ids: RootFS.Layers } }),
    );
    const blob = { role: "blue", digest: digestOf(config), signal: AbortSignal.timeout(60_000) };
    const part = digestOf(gzipSync(config));
    await expect(operator.blobs.putPart(config, { ...blob, part })).rejects.toThrow(
      "does not have the digest",
    );
    await operator.blobs.putPart(config, { ...blob, part: blob.digest });
    await expect(operator.blobs.commit({ parts: [blob.digest], layers: [] }, blob)).rejects.toThrow(
      "is not gzip",
    );
    await operator.blobs.putPart(gzipSync(config), { ...blob, part });
    await operator.blobs.commit({ parts: [part], layers: [] }, blob);
    expect(await blue.run({ image: STORED_IMAGE + blob.digest, command })).toMatch(denied);
    const files = [{ name: "layer", digest: RootFS.Layers[1] }];
    expect(await blue.run({ files, command: "cat layer" })).toMatch(denied);
  }, 180_000);

  test("--registry pushes with Docker instead", async () => {
    const { write, run, folder, scratch } = newApp();
    const addr = `127.0.0.1:${await freePort()}`;
    write("registry.yml", {
      version: "0.1",
      storage: { filesystem: { rootdirectory: scratch } },
      http: { addr },
    });
    const registry = startProcess("docker-registry", ["serve", join(folder, "registry.yml")]);
    await says(registry, /listening on/);
    write("data", "from a registry\n");
    const output = await run({ build: ".", command: "cat /data" }, ` --registry ${addr}/shop`);
    expect(output, textOf(registry)).toContain("from a registry");
    expect(output).toContain(`${addr}/shop@sha256:`);
    expect(output).not.toContain("Uploaded");
  }, 120_000);
});
