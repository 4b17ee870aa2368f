/** The EC2 example: the AWS CLI against moto, and each instance's user data with the installer. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { AwsClient } from "aws4fetch";
import { afterEach, expect, test } from "vitest";
import { shellCommand } from "../../../worker/std/shell-words.ts";
import { requirement } from "../../support/require.ts";
import {
  endEverything,
  freePort,
  newFolder,
  startProcess,
  type TestProcess,
  textOf,
  until,
} from "../harness.ts";
import { agentFlags, copyExample, Reader } from "./reader.ts";

const moto = requirement("moto");

afterEach(endEverything);

/** With --root, the installer leaves this computer alone, and starts nothing. */
function boot(userData: string, number: number): TestProcess {
  const root = newFolder();
  writeFileSync(join(root, "user-data"), userData, { mode: 0o700 });
  const script = `./user-data --root ${root} --work-dir ${root}/work --containerizer process &&
    exec "${process.execPath}" opt/rimrock/rimrock-agent.mjs --config etc/rimrock/agent.json ${shellCommand(agentFlags(number))}`;
  return startProcess("sh", ["-c", script], { cwd: root });
}

test.skipIf(moto.missing)(
  moto.title("a gang creates three machines, and its logs outlive them"),
  { timeout: 600_000 },
  async () => {
    const port = await freePort();
    const env = {
      PATH: `${process.env.RIMROCK_MOTO}/bin:${process.env.PATH}`,
      AWS_ENDPOINT_URL: `http://127.0.0.1:${port}`,
      AWS_ACCESS_KEY_ID: "dummy",
      AWS_SECRET_ACCESS_KEY: "dummy",
      AWS_DEFAULT_REGION: "us-east-1",
      AWS_EC2_METADATA_DISABLED: "true",
      AWS_CONFIG_FILE: "/dev/null",
      AWS_SHARED_CREDENTIALS_FILE: "/dev/null",
      MOTO_EC2_LOAD_DEFAULT_AMIS: "false",
    };
    const server = startProcess("moto_server", ["-H", "127.0.0.1", "-p", String(port)], { env });
    const reader = await Reader.start(env);
    const client = new AwsClient({ accessKeyId: "dummy", secretAccessKey: "dummy", retries: 0 });
    const ec2 = async (query: string): Promise<string> => {
      const response = await client.fetch(env.AWS_ENDPOINT_URL, {
        method: "POST",
        headers: { "Content-Type": "application/x-www-form-urlencoded" },
        body: `Version=2016-11-15&Action=${query}`,
        aws: { service: "ec2", region: "us-east-1" },
      });
      const text = await response.text();
      expect(response.status, text).toBe(200);
      return text;
    };
    await until(() => /Running on/.test(textOf(server)), { what: () => textOf(server) });
    const data =
      "LaunchTemplateData.ImageId=ami-12345678&LaunchTemplateData.InstanceType=m5.2xlarge";
    await ec2(`CreateLaunchTemplate&LaunchTemplateName=rimrock&${data}`);
    const idsIn = (xml: string) => xml.match(/(?<=<instanceId>)[^<]+/g) ?? [];
    const [foreign] = idsIn(await ec2("RunInstances&ImageId=ami-12345678&MinCount=1&MaxCount=1"));
    const runningIds = async () =>
      idsIn(
        await ec2("DescribeInstances&Filter.1.Name=instance-state-name&Filter.1.Value.1=running"),
      );

    const machines = new Map<string, TestProcess>();
    let isOver = false;
    const runInstances = async (): Promise<void> => {
      for (let booted = 0; !isOver; await sleep(1_000)) {
        const ids = (await runningIds()).filter((id) => id !== foreign);
        for (const id of ids.filter((each) => !machines.has(each))) {
          const xml = await ec2(`DescribeInstanceAttribute&InstanceId=${id}&Attribute=userData`);
          machines.set(id, boot(atob(/<value>([^<]+)/.exec(xml)[1]), booted++));
        }
        for (const [id, { child }] of machines) {
          if (ids.includes(id)) continue;
          child.kill("SIGKILL");
          machines.delete(id);
        }
      }
    };

    const changes = { "idleSeconds: 300": "idleSeconds: 15" };
    copyExample("ec2.yaml", join(reader.cwd, "fleets.yaml"), changes);
    const followed = reader
      .followGuide("cloud", () => machines.size)
      .finally(() => {
        isOver = true;
      });
    await Promise.all([followed, runInstances()]);
    expect(await runningIds()).toEqual([foreign]);
  },
);
