/**
 * Runs the `sh` blocks of guides on a local cluster with the agents node1 and node2. A YAML block
 * that starts with a file's name in a comment is saved as that file.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, onTestFinished, test } from "vitest";
import { busyboxLayer } from "../../agent/containerizer/images/image-lab.ts";
import { PASSWORD, startImageRegistry, USER } from "../../support/image-registry.ts";
import { requirement } from "../../support/require.ts";
import {
  endEverything,
  newFolder,
  ROOT,
  says,
  startAgent,
  startCluster,
  startProcess,
  succeed,
  textOf,
} from "../harness.ts";
import { blocksOf } from "../page.ts";

const python = requirement("python");
const restic = requirement("restic");
// The image is made of busybox, which this requirement includes.
const images = requirement("docker");

afterEach(endEverything);

interface Reader {
  /** Runs a script in the reader's folder, and returns what it printed. */
  run(script: string): Promise<string>;
  /** Runs a guide's commands, after replacing each key of `changes` in them and in its files. */
  follow(guide: string, changes?: Readonly<Record<string, string>>): Promise<string>;
}

async function startReader(agentFlags: readonly string[] = ["--no-switch-user"]): Promise<Reader> {
  const { url } = await startCluster({ agents: 0 });
  for (const [name, ports] of [
    ["node1", "30100-30199"],
    ["node2", "30200-30299"],
  ]) {
    const resources = `cpus:16;mem:16384;disk:2000;ports:[${ports}]`;
    const flags = ["--hostname", name, "--ip", "127.0.0.1", "--resources", resources];
    const agent = startAgent(url, newFolder(), [...flags, ...agentFlags]);
    await says(agent, /registered as/);
  }

  const cwd = newFolder();
  const prelude = `set -eo pipefail; exec 2>&1
    rimrock() { "${process.execPath}" "${ROOT}/agent/bin/rimrock.mjs" "$@"; }\n`;
  const run: Reader["run"] = async (script) => {
    const options = { cwd, env: { RIMROCK_MASTER: url } };
    return textOf(await succeed(startProcess("bash", ["-c", prelude + script], options)));
  };
  const follow: Reader["follow"] = (guide, changes = {}) => {
    const page = `docs/guides/${guide}.md`;
    const changed = (text: string): string =>
      Object.entries(changes).reduce((now, [from, to]) => now.replaceAll(from, () => to), text);
    for (const text of blocksOf(page, "yaml")) {
      const name = /^# (\S+\.yaml)\n/.exec(text)?.[1];
      if (name) writeFileSync(join(cwd, name), changed(text));
    }
    return run(changed(blocksOf(page, "sh").join("")));
  };
  return { run, follow };
}

/** What a reader types at the prompt. */
const TYPED_SECRET = { "rimrock secret set": "printf example | rimrock secret set" };

test.skipIf(python.missing)(python.title("services, jobs, commands and logs"), async () => {
  const { run, follow } = await startReader();
  const edit = "echo 'env: {VERSION: 2}' >>web.yaml; rimrock apply -f web.yaml --wait";
  await follow("services", {
    // These agents are not root, and no registry has the image.
    "image: python:3.15-alpine\n": "",
    "rimrock service versions": `${edit}\nrimrock service versions`,
  });
  expect(await run("rimrock service show web --definition")).not.toContain("VERSION");

  const crontab = { "crontab -l": "echo '0 3 * * * ./report'" };
  expect(await follow("jobs", crontab)).toContain("exporting json");

  const untilItListens = `rimrock port-forward web :http >forward.log 2>&1 &
    until grep -qs Forwarding forward.log; do kill -0 $!; sleep 0.1; done`;
  const forward = { "rimrock port-forward web 8080:http": untilItListens };
  expect(await follow("commands", forward)).toContain("/web");
  expect(await follow("task-output")).toContain("exporting json");
});

test("runs", async () => {
  const { run, follow } = await startReader();
  await run(`echo '#!/bin/sh' >simulate; echo 'echo "$0 ran"' >>simulate
    chmod +x simulate; cp simulate solver`);
  // The workloads' tests run mpirun itself.
  const printed = await follow("runs", { "mpirun ./solver": "./solver" });
  for (const line of ["hello", "south", "./simulate ran", "1 of 127.0.0.1:", "./solver ran"])
    expect(printed).toContain(line);
  expect(await run("cat sorted.txt")).toBe("east\nnorth\nsouth");
});

test("secrets", async () => {
  const { follow } = await startReader();
  expect(await follow("secrets", TYPED_SECRET)).toContain("7 characters");
});

test("volumes", async () => {
  const { run, follow } = await startReader();
  await run("rimrock agent deactivate node2");
  const move = "rimrock volume move";
  const printed = await follow("volumes", { [move]: `rimrock agent reactivate node2; ${move}` });
  expect(printed).toMatch(/Attached volume \w+\/data of \/notes on node2/);
  const starts = await run("rimrock exec notes -- cat data/starts");
  expect(starts.split("\n").length).toBeGreaterThanOrEqual(3);
});

test.skipIf(restic.missing)(restic.title("volume backups"), async () => {
  const { run, follow } = await startReader();
  const trial = "rimrock volume restore /trial/notes";
  const copy = `sed -e 's,^name: notes,name: /trial/notes,' -e '/^rimrock:/,$d' notes.yaml >trial.yaml
    rimrock apply -f trial.yaml --wait`;
  const printed = await follow("volume-backups", {
    ...TYPED_SECRET,
    "s3:https://ACCOUNT.r2.cloudflarestorage.com/backups": newFolder(),
    [trial]: `${copy}\n${trial}`,
  });
  expect(printed).toContain("Restored /trial/notes from backup");
  const first = (service: string) => run(`rimrock exec ${service} -- head -1 data/starts`);
  expect(await first("/trial/notes")).toBe(await first("/notes"));
});

test.skipIf(images.missing)(images.title("a private registry"), async () => {
  const registry = await startImageRegistry();
  onTestFinished(() => registry.close());
  const config = { Env: ["PATH=/bin"], Cmd: ["sleep", "1000"] };
  for (const name of ["web", "other"])
    registry.push(`private/${name}:1`, { layers: [busyboxLayer()], config });
  const { run, follow } = await startReader(["--containerizer", "cgroups"]);

  const printed = await follow("private-registry", {
    // Another image, so that the service has to pull its own.
    "--image registry.example.com/shop/web": `--image ${registry.host}/private/other`,
    "registry.example.com/shop": `${registry.host}/private`,
    "registry.example.com": registry.host,
    "$REGISTRY_USER:$REGISTRY_TOKEN": `${USER}:${PASSWORD}`,
  });
  expect(printed).toMatch(/^pulled$.*Deployment of \/web succeeded/ms);

  registry.push("private/third:1", { layers: [busyboxLayer()], config });
  const withoutLogin = run(`rimrock run --image ${registry.host}/private/third:1 -- true`);
  await expect(withoutLogin).rejects.toThrow("credentials");
  await run("rimrock service delete /web --yes --wait");
});
