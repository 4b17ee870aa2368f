import assert from "node:assert/strict";
import { existsSync, statSync } from "node:fs";
import { until } from "../../e2e/harness.ts";
import { expectRetried, interruptGang } from "../gangs.ts";
import { commandsOf } from "../readme.ts";
import type { Workload } from "../workload.ts";

const ALICE = 4_001;

/** As a tenant under strict isolation, the mode in which a shared directory needs the most. */
export const torchrun: Workload = {
  name: "torchrun",
  machines: 3,
  sharedDirectory: "/data",
  async prove(site) {
    for (const machine of site.machines)
      await machine.sh(`useradd -u ${ALICE} alice; useradd -u ${ALICE + 1} bob`);
    await site.sh(`install -d -o ${ALICE} -m 700 /data/alice
      rimrock isolation set strict; rimrock isolation share '*'`);
    const loginOf = async (name: string): Promise<string> => {
      const token = await site.sh(`rimrock token create --kind framework --principal ${name}`);
      return `export USER=${name} RIMROCK_TOKEN=${token.trim()}\n`;
    };
    const [alice, bob] = [await loginOf("alice"), await loginOf("bob")];

    const checkpoint = site.client.pathOf("/data/alice/checkpoint.pt");
    const interrupt = async (): Promise<void> => {
      const what = (): string => "the first checkpoint is saved";
      await until(() => existsSync(checkpoint), { what, withinMs: 300_000 });
      await interruptGang(site, "train", 2);
    };
    const training = site.sh(alice + commandsOf("torchrun", "Deploy"));
    const [output] = await Promise.all([training, interrupt()]);
    const resumed = /rank 0 resumes after step ([1-9]\d+)/.exec(output);
    assert.ok(resumed, output);
    assert.match(output, /step 300 on 2 ranks: y = 3\.00 x \+ 2\.00/);
    site.say(`resumed after step ${resumed[1]}, and found y = 3.00 x + 2.00`);
    await expectRetried(site, "train");
    assert.equal(statSync(checkpoint).uid, ALICE);

    const asBob = (command: string) => site.sh(`${bob}! ${command} 2>&1`);
    const read = "cat /data/alice/checkpoint.pt";
    assert.match(await asBob(`rimrock run --user bob -- ${read}`), /Permission denied/);
    assert.match(await asBob(`rimrock run --user alice -- ${read}`), /as user 'alice'/);
    await site.sh(`${bob}rimrock run -d --name idle --user bob -- sleep 600`);
    await site.eventually("bob's task runs", () => site.sh(`${bob}rimrock exec idle -- true`));
    assert.match(
      await asBob(`rimrock exec --user alice idle -- ${read}`),
      /not authorized|not allowed/i,
    );
    site.say("the checkpoint is alice's, and bob cannot read it");
  },
};
