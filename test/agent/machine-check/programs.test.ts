/** Programs that are installed, but cannot do the job. Scripts print what the real ones do. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { whyNoFirewallRules } from "../../../agent/containerizer/network/firewall-trial.ts";
import { whyResticIsTooOld } from "../../../agent/host/backups/restic-program.ts";
import { SYSTEM_PATH } from "../../../agent/system/programs.ts";
import { versionBelow } from "../../../agent/system/versions.ts";

function program(name: string, script: string): string {
  const folder = mkdtempSync(join(tmpdir(), "rimrock-programs-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  return join(folder, name);
}

test.each([
  ["0.9.6", true],
  ["0.12.1", true],
  ["0.14.0", false],
  ["0.19.1-dev", false],
  ["1.0.0", false],
])("restic %s is too old: %s", async (version, isOld) => {
  const restic = program("restic", `echo restic ${version} compiled with go1.18.1 on linux/amd64`);
  const why = expect.stringMatching(`is version ${version}, .* download restic 0.14 or newer`);
  expect(await whyResticIsTooOld(restic)).toEqual(isOld ? why : undefined);
});

test.each([
  ["echo crun version 0.17", "0.17"],
  ["echo crun version 1.3", undefined],
  ["echo crun version 1.28", undefined],
  ["exit 1", undefined],
])("'%s' is below 1.3 as %s", async (script, version) => {
  expect(await versionBelow([program("crun", script)], "1.3")).toBe(version);
});

test.each([
  [
    "Warning: Extension comment revision 0 not supported, missing kernel module?",
    expect.stringMatching(/Extension comment.*install kernel-modules-extra/),
  ],
  ["unshare: unshare failed: Operation not permitted", undefined],
])("a trial rule that fails with '%s' gives %s", (message, why) => {
  const folder = dirname(program("unshare", `echo '${message}' >&2; exit 2`));
  expect(whyNoFirewallRules(`${folder}:${SYSTEM_PATH}`)).toEqual(why);
});
