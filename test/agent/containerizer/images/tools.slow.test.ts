/** Images built and stored by third-party tools: umoci, skopeo and Docker's registry. */
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import type { ImageSource } from "../../../../agent/containerizer/images/options.ts";
import { freePort } from "../../../e2e/harness.ts";
import { requirement } from "../../../support/require.ts";
import { pullInto } from "./pull-into.ts";

const tools = requirement("image-tools");

describe.skipIf(tools.missing)(tools.title("an image that other programs have made"), () => {
  let directory: string;
  let registry: ChildProcess | undefined;
  let host = "";
  const run = (file: string, ...argv: readonly string[]): void => {
    execFileSync(file, argv, { cwd: directory, stdio: "pipe" });
  };
  const copy = (to: string, ...flags: readonly string[]): void =>
    run("skopeo", "--insecure-policy", "copy", ...flags, "oci:layout:2", to);

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), "rimrock-tools-"));
    makeLayout(directory, run);
    host = `127.0.0.1:${await freePort()}`;
    const storage = `storage: {filesystem: {rootdirectory: ${join(directory, "registry")}}}`;
    const config = `version: 0.1\n${storage}\nhttp: {addr: "${host}"}\n`;
    writeFileSync(join(directory, "registry.yml"), config);
    registry = spawn("docker-registry", ["serve", "registry.yml"], {
      ...{ cwd: directory, stdio: "ignore" },
    });
    await vi.waitFor(() => fetch(`http://${host}/v2/`), { timeout: 30_000 });
  });
  afterAll(async () => {
    if (registry?.exitCode === null) {
      registry.kill();
      await once(registry, "exit");
    }
    rmSync(directory, { recursive: true, force: true });
  });

  /** The result of applying the second layer to the first. */
  async function check(name: string, source: ImageSource): Promise<void> {
    const { config, tree } = await pullInto(join(directory, "store"), name, source);
    expect(config.user).toBe("1000:1001");
    const read = (path: string) => tree.read(path, 100);
    expect([read("/kept"), read("/gone"), read("/again/old"), read("/again/new")]).toEqual([
      ...["kept", undefined, undefined, "new"],
    ]);
    rmSync(join(directory, "store"), { recursive: true });
  }

  test("comes from a registry, however it is compressed and described", async () => {
    const insecure = "--dest-tls-verify=false";
    copy(`docker://${host}/made/gzip:1`, insecure);
    copy(`docker://${host}/made/zstd:1`, insecure, "--dest-compress-format", "zstd");
    copy(`docker://${host}/made/docker:1`, insecure, "--format", "v2s2");
    for (const name of ["gzip", "zstd", "docker"]) {
      await check(`${host}/made/${name}:1`, { kind: "REGISTRY", url: undefined });
    }
    await check("made/gzip:1", { kind: "REGISTRY", url: new URL(`http://${host}`) });
  });

  test("comes from an archive of either format", async () => {
    const path = join(directory, "archives");
    mkdirSync(path);
    copy("docker-archive:archives/docker.tar:made:1");
    copy("oci-archive:archives/oci.tar:made:1");
    for (const name of ["docker", "oci"]) await check(name, { kind: "FOLDER", path });
  });
});

/** An image of two layers at `layout`, the second of which deletes, and makes a folder anew. */
function makeLayout(
  directory: string,
  run: (file: string, ...argv: readonly string[]) => void,
): void {
  const files = (root: string, contents: Readonly<Record<string, string>>): void => {
    for (const [name, content] of Object.entries(contents)) {
      mkdirSync(join(directory, root, name, ".."), { recursive: true });
      writeFileSync(join(directory, root, name), content);
    }
  };
  run("umoci", "init", "--layout", "layout");
  run("umoci", "new", "--image", "layout:0");
  run("umoci", "unpack", "--image", "layout:0", "one");
  files("one/rootfs", { kept: "kept", gone: "gone", "again/old": "old" });
  run("umoci", "repack", "--image", "layout:1", "one");
  run("umoci", "unpack", "--image", "layout:1", "two");
  for (const name of ["gone", "again"]) {
    rmSync(join(directory, "two/rootfs", name), { recursive: true });
  }
  files("two/rootfs", { "again/new": "new" });
  run("umoci", "repack", "--image", "layout:2", "two");
  run("umoci", "config", "--image", "layout:2", "--config.user", "1000:1001");
}
