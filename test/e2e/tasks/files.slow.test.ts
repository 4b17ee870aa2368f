/** A folder reaches a task in each runtime, through the command, a real cluster and real agents. */
import { chmodSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { tree } from "../../sdk/cli/files/tree.ts";
import { startDockerDaemon } from "../../support/docker-daemon.ts";
import { startImageRegistry } from "../../support/image-registry.ts";
import { requirement } from "../../support/require.ts";
import {
  endEverything,
  newFolder,
  rimrock,
  startAgent,
  succeed,
  textOf,
  until,
} from "../harness.ts";
import { createClusterWithAgent } from "../shared-cluster.ts";

const docker = requirement("docker");

let env = { RIMROCK_MASTER: "" };
beforeAll(async () => {
  env = { RIMROCK_MASTER: (await createClusterWithAgent()).url };
}, 120_000);
afterAll(endEverything);

const cli = async (cwd: string, ...words: string[]): Promise<string> =>
  textOf(await succeed(rimrock(words, { cwd, env })));

const CHECK = `#!/bin/sh
set -e
cd "$MESOS_SANDBOX"
test -d empty -a -L link -a ! -e .env -a ! -e .git
touch empty/written
echo "found $(cat link), $(ls many | wc -l) files and $(cat "\${1:-/dev/null}")"
`;

function project(): string {
  const many = Array.from({ length: 300 }, (_, at) => [`many/${at}`, "text\n".repeat(1_000)]);
  const root = tree({
    ...Object.fromEntries(many),
    ...{ ".gitignore": ".env\n", ".env": "", ".git/HEAD": "", "empty/": "" },
    ...{ check: CHECK, "conf/größe.ini": "settings", link: "-> conf/größe.ini" },
  });
  chmodSync(join(root, "check"), 0o755);
  return root;
}

test.for(["attached", "queued"])("a run gets the current folder (%s)", async (mode) => {
  const queue = mode === "queued" ? ["--retries", "1"] : [];
  const printed = await cli(project(), "run", ...queue, "--file", ".", "--", "./check");
  expect(printed).toContain("found settings, 300 files");
});

test.skipIf(docker.missing)(
  docker.title("an image gets a folder, and a file at an absolute path, in cgroups and Docker"),
  async () => {
    const daemon = await startDockerDaemon();
    const registry = await startImageRegistry();
    onTestFinished(() => registry.close().then(() => daemon.remove()));
    registry.push("public/shell:1", { layers: [daemon.files], config: { Env: ["PATH=/bin"] } });
    const runtimes = {
      cgroups: [`${registry.host}/public/shell:1`, "--containerizer", "cgroups"],
      docker: [
        "rimrock-test:1",
        "--containerizers",
        "docker",
        "--docker-socket",
        daemon.socketPath,
      ],
    };
    for (const [name, [image, ...flags]] of Object.entries(runtimes)) {
      const folder = newFolder();
      chmodSync(folder, 0o755);
      const agent = startAgent(env.RIMROCK_MASTER, folder, [...flags, "--hostname", name]);
      const job = {
        ...{ kind: "job", name, image, constraints: [["hostname", "IS", name]], files: ["."] },
        volumes: ["./conf/größe.ini:/etc/app/app.ini:ro"],
        command: '"$MESOS_SANDBOX/check" /etc/app/app.ini',
      };
      const root = tree({ "job.json": JSON.stringify(job) }, project());
      await until(async () => (await cli(root, "agent", "list")).includes(name), {
        what: () => `the agent has joined:\n${textOf(agent)}`,
      });
      await cli(root, "apply", "-f", "job.json");
      const printed = await cli(root, "job", "run", name, "--follow");
      expect(printed).toContain("found settings, 300 files and settings");
    }
  },
  240_000,
);
