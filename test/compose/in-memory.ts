/** A Compose project in a folder, read by the real Compose, and a cluster in memory. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { openProject } from "../frameworks/api/project.ts";
import { startImageRegistry } from "../support/image-registry.ts";

export const web = (keys, rest = "") => `services:\n  web: {image: web, ${keys}}\n${rest}`;

/** Every `image: NAME` is in a registry of the test's own, and plain until `push` replaces it. */
export async function open(text, files = {}, agents = undefined) {
  const project = await openProject(agents);
  const registry = await startImageRegistry();
  const top = mkdtempSync(join(tmpdir(), "rimrock-compose-"));
  onTestFinished(async () => {
    rmSync(top, { recursive: true });
    await registry.close();
  });
  const folder = join(top, "Shop");
  const pushed = new Set();
  const push = (name, config = {}) => {
    pushed.add(name);
    return registry.push(`public/${name}:latest`, { layers: [], config, isOci: true });
  };
  const write = (path, content) => {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    const located = content.replace(/image: (\w+)/g, (_, name) => {
      if (!pushed.has(name)) push(name);
      return `image: "${registry.host}/public/${name}"`;
    });
    writeFileSync(join(folder, path), located);
  };
  for (const [path, content] of Object.entries({ "compose.yaml": text, ...files }))
    write(path, content);
  const run = async (line, environment = {}) => {
    const own = { PATH: process.env.PATH, HOME: top, DOCKER_HOST: `unix://${top}/no-docker.sock` };
    const how = { environment: { ...own, ...environment } };
    const result = await project.start(line.trim(), how).end();
    await project.cluster.advance(30_000);
    return result;
  };
  const apply = (flags = "", environment = {}) =>
    run(`apply -f ${folder}/compose.yaml ${flags}`, environment);
  const printed = async () => {
    const { out, err } = await apply("--print --json");
    expect(out, err).not.toBe("");
    return Object.fromEntries(JSON.parse(out).apps.map((app) => [app.id, app]));
  };
  const stored = (name) => project.services.definition(`/shop/${name}`);
  return { ...project, folder, registry, push, write, run, apply, printed, stored };
}
