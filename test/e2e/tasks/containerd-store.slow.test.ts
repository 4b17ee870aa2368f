/** `build` with containerd's image store and a buildx before 0.36, both from Debian 13. */
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { gzipSync } from "node:zlib";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { chooseImages } from "../../../agent/compose/images.ts";
import { type DockerDaemon, startDockerDaemon } from "../../support/docker-daemon.ts";
import { startImageRegistry } from "../../support/image-registry.ts";
import { requirement } from "../../support/require.ts";
import { tarOf } from "../../support/tar.ts";
import { trixiePackages } from "../../support/trixie-packages.ts";
import {
  endEverything,
  freePort,
  newFolder,
  says,
  startCluster,
  startProcess,
  type TestCluster,
} from "../harness.ts";
import { builtApp } from "./built-app.ts";

const needs = (["docker", "debian-packages", "image-tools"] as const).map(requirement);
const need = needs.find(({ missing }) => missing) ?? needs[0];

describe.skipIf(need.missing)(need.title("build with the containerd store"), () => {
  let cluster: TestCluster;
  let daemon: DockerDaemon;
  let variables: Record<string, string>;
  const newApp = (more = {}) => builtApp(cluster.url, daemon, { ...variables, ...more });
  const docker = async (...args: string[]) => {
    const env = { ...variables, DOCKER_HOST: `unix://${daemon.socketPath}` };
    return (await promisify(execFile)("docker", args, { env })).stdout;
  };
  const temporaryTags = () => docker("image", "ls", "--format={{.Tag}}", "rimrock-build");

  beforeAll(async () => {
    const root = trixiePackages(["docker.io", "docker-cli", "docker-buildx", "containerd"]);
    const PATH = `${root}/usr/sbin:${root}/usr/bin:${process.env.PATH}:/usr/sbin`;
    variables = { PATH, DOCKER_CONFIG: newFolder() };
    const config = { cliPluginsExtraDirs: [`${root}/usr/libexec/docker/cli-plugins`] };
    writeFileSync(join(variables.DOCKER_CONFIG, "config.json"), JSON.stringify(config));
    const features = { "containerd-snapshotter": true };
    daemon = await startDockerDaemon([], ["env", `PATH=${PATH}`], { features });
    expect(await docker("info")).toContain("io.containerd.snapshotter");
    cluster = await startCluster({ args: ["--containerizer", "cgroups"] });
  }, 300_000);

  afterAll(async () => {
    cluster?.child.kill("SIGINT");
    await cluster?.ended;
    await endEverything();
    await daemon?.remove();
  }, 60_000);

  test("an image runs, a second build uploads nothing, and only the user's tags remain", async () => {
    const { run } = newApp();
    const first = await run({ build: ".", command: "cat /data" });
    expect(first).toMatch(/Uploaded layer 2\/2.*^first$/ms);
    expect(await run({ build: { tags: ["own:1"] }, command: "true" })).not.toContain("Upload");
    expect(await temporaryTags()).toBe("");
    await docker("image", "inspect", "own:1");
  }, 120_000);

  test("a failed build removes its tags and a killed command's, but not a running one's", async () => {
    const { write, cli } = newApp();
    const [killed, running] = [25, 23].map((hours) => `${Date.now() - hours * 3_600_000}-a`);
    for (const tag of [killed, running])
      await docker("tag", "rimrock-test:1", `rimrock-build:${tag}`);
    const failing = { dockerfileInline: "FROM scratch\nCOPY absent /" };
    const apps = [".", failing].map((build, at) => ({ id: `app${at}`, build }));
    write("shop.json", { id: "/shop", apps });
    await expect(cli("apply shop.json")).rejects.toThrow("docker build failed");
    expect(await temporaryTags()).toBe(`${running}\n`);
    await docker("rmi", `rimrock-build:${running}`);
  }, 120_000);

  test("--registry pushes the same digest for the same build", async () => {
    const { write, run, folder, scratch } = newApp();
    const addr = `127.0.0.1:${await freePort()}`;
    const storage = { filesystem: { rootdirectory: scratch } };
    write("registry.yml", { version: "0.1", storage, http: { addr } });
    const registry = startProcess("docker-registry", ["serve", join(folder, "registry.yml")]);
    await says(registry, /listening on/);
    write("data", "from a registry\n");
    const push = () => run({ build: ".", command: "cat /data" }, ` --registry ${addr}/shop`);
    const first = await push();
    expect(first).toContain("from a registry");
    expect(await push()).toContain(`digest: ${/shop@(sha256:\w+)/.exec(first)[1]}`);
    expect(await temporaryTags()).toBe("");
  }, 120_000);

  test("Compose uploads an image that was built here, but not one that was pulled", async () => {
    const registry = await startImageRegistry();
    onTestFinished(() => registry.close());
    const image = `${registry.host}/public/app:1`;
    const digest = registry.push("public/app:1", { layers: [daemon.files] });
    const environment = { ...variables, DOCKER_HOST: `unix://${daemon.socketPath}` };
    const search = {
      context: { environment, onInterrupt: () => () => {} },
      project: { services: { app: { image } } },
      stored: new Map(),
      platform: `linux/${process.arch === "x64" ? "amd64" : process.arch}`,
      lastImagesOf: () => [],
      warn: expect.fail,
    };
    const choose = async () => (await chooseImages(["app"], search)).get("app");
    await docker("pull", image);
    expect((await choose()).reference).toBe(`${image}@${digest}`);
    const folder = newFolder();
    writeFileSync(join(folder, "Dockerfile"), "FROM rimrock-test:1\nENV REBUILT=yes");
    await docker("build", "--tag", image, folder);
    expect((await choose()).local.settings.Env).toContain("REBUILT=yes");
    // Without a login, it could as well be an older download.
    const warnings = [];
    Object.assign(search, {
      lastImagesOf: () => [`${image}@${digest}`],
      warn: (_, text) => warnings.push(text),
    });
    registry.intercept = ({ method }, response) =>
      method === "HEAD" && Boolean(response.writeHead(403).end());
    expect((await choose()).reference).toBe(`${image}@${digest}`);
    expect(warnings).toEqual([expect.stringContaining("docker login")]);
  }, 120_000);

  test("layers that docker save omits are reported, and the advice helps", async () => {
    const registry = await startImageRegistry();
    onTestFinished(() => registry.close());
    // Docker does not download a layer that it has unpacked from another compressed file.
    const layers = [Buffer.from(daemon.files), tarOf([{ name: "shared", content: "shared\n" }])];
    for (const level of [1, 9]) {
      const compress = (layer: Buffer) => gzipSync(layer, { level });
      registry.push(`public/base:${level}`, { layers, compress, config: { Env: [`A=${level}`] } });
      await docker("pull", `${registry.host}/public/base:${level}`);
    }
    const dockerfileInline = `FROM ${registry.host}/public/base:9\nCOPY data /data`;
    const definition = { build: { dockerfileInline }, command: "cat /shared" };
    await expect(newApp({ DOCKER_BUILDKIT: "0" }).run(definition)).rejects.toThrow(
      /docker save omitted layer \d\/3 of .* buildx/,
    );
    expect(await newApp().run(definition)).toMatch(/^shared$/m);
  }, 120_000);
});
