/** A folder with a Dockerfile, and the `rimrock` command with a Docker daemon to build it. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type DockerDaemon, TEST_IMAGE } from "../../support/docker-daemon.ts";
import { newFolder, rimrock, succeed, textOf } from "../harness.ts";

export function builtApp(url: string, docker: DockerDaemon, variables = {}) {
  const [folder, scratch] = [newFolder(), newFolder()];
  const DOCKER_HOST = `unix://${docker.socketPath}`;
  const env = { RIMROCK_MASTER: url, DOCKER_HOST, TMPDIR: scratch, ...variables };
  const write = (name: string, content: string | object) => {
    const isRaw = typeof content === "string" || Buffer.isBuffer(content);
    writeFileSync(join(folder, name), isRaw ? content : JSON.stringify(content));
  };
  const start = (line: string) => rimrock(line.split(" "), { cwd: folder, env });
  const cli = async (line: string) => textOf(await succeed(start(line)));
  /** Submits a run, and returns its output and its status once it has ended. */
  const run = async (definition: object, flags = "") => {
    write("run.json", definition);
    const submitted = await succeed(start(`runs submit run.json --json${flags}`));
    const { id } = JSON.parse(submitted.out.join(""));
    const commands = [submitted];
    for (const verb of ["wait", "logs"]) {
      commands.push(start(`runs ${verb} ${id}`));
      await commands.at(-1).ended;
    }
    return commands.map(textOf).join("\n");
  };
  write("Dockerfile", `FROM ${TEST_IMAGE}\nCOPY data /data\nCMD cat /data; exec sleep 600\n`);
  write("data", "first\n");
  return { folder, scratch, write, start, cli, run };
}
