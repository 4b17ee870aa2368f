/** The IPMI example: ipmitool against one ipmi_sim per machine, whose power runs a real agent. */
import { randomInt } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, onTestFinished, test } from "vitest";
import { requirement } from "../../support/require.ts";
import {
  endEverything,
  newFolder,
  says,
  startAgent,
  startProcess,
  type TestProcess,
} from "../harness.ts";
import { agentFlags, copyExample, Reader } from "./reader.ts";

const ipmi = requirement("ipmi");

afterEach(endEverything);

const PASSWORD = "dummy";

/** Returns the path of the file that holds the power state, 0 or 1. */
function startController(address: string): string {
  const cwd = newFolder();
  const files = {
    power: "0\n",
    chassis: `#!/bin/sh
case "$*" in
  "get power") echo "power:$(cat ${cwd}/power)" ;;
  "set power 1") echo 1 >${cwd}/power ;;
  "set shutdown 1") echo 0 >${cwd}/power ;;
esac\n`,
    "lan.conf": `name "machine"
set_working_mc 0x20
startlan 1
  addr ${address} 623
  priv_limit admin
  allowed_auths_admin md5
  guid a123456789abcdefa123456789abcdef
endlan
chassis_control "${cwd}/chassis"
user 2 true "rimrock" "${PASSWORD}" admin 10 md5\n`,
    "bmc.emu":
      "mc_setbmc 0x20\nmc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02\nmc_enable 0x20\n",
  };
  for (const [name, text] of Object.entries(files))
    writeFileSync(join(cwd, name), text, { mode: 0o700 });
  startProcess("ipmi_sim", ["-n", "-c", "lan.conf", "-f", "bmc.emu", "-s", cwd], { cwd });
  return join(cwd, "power");
}

test.skipIf(ipmi.missing)(
  ipmi.title("a gang switches three machines on, and its logs outlive them"),
  { timeout: 600_000 },
  async () => {
    const reader = await Reader.start();
    const network = `127.${randomInt(1, 255)}.${randomInt(255)}.`;
    copyExample("bmc", join(reader.cwd, "bmc"), { "192.0.2.": network });
    copyExample("ipmi.yaml", join(reader.cwd, "fleets.yaml"), {
      "cpus:32;mem:128000": "cpus:8;mem:30000",
      "idleSeconds: 900": "idleSeconds: 15",
    });

    const running = new Map<number, TestProcess>();
    const { token = "" } = await reader.operator.tokens.create({ kind: "join", uses: 3 });
    const machines = [5, 6, 7].map((number) => {
      const flags = ["--hostname", `node${number}`, ...agentFlags(number)];
      const disk = newFolder();
      const boot = () => startAgent(reader.url, disk, flags, { RIMROCK_AGENT_JOIN: token });
      return { number, boot, power: startController(network + number) };
    });
    // The first machine was never on, and the others have joined before.
    for (const installed of machines.slice(1).map(({ boot }) => boot())) {
      await says(installed, /registered as/);
      installed.child.kill("SIGTERM");
      await installed.ended;
    }
    const wiring = setInterval(() => {
      for (const { number, boot, power } of machines) {
        const state = readFileSync(power, "utf8");
        if (state === "1\n" && !running.has(number)) running.set(number, boot());
        if (state !== "0\n") continue;
        running.get(number)?.child.kill("SIGTERM");
        running.delete(number);
      }
    }, 200);
    onTestFinished(() => clearInterval(wiring));

    writeFileSync(join(reader.cwd, "bmc-password"), "wrong\n");
    await expect(reader.run("rimrock fleet check fleets.yaml")).rejects.toThrow(
      /Unable to establish.*the command list of fleet rack failed/s,
    );
    writeFileSync(join(reader.cwd, "bmc-password"), `${PASSWORD}\n`);
    await reader.followGuide("rack", () => running.size);
  },
);
