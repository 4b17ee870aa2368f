/** Runs in the virtual machine after each boot: the self-hosting guide, under a real systemd. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { SERVER_RULES } from "./server.ts";

const REBOOTED = "/guest/rebooted";
const GUIDE = "/usr/local/lib/node_modules/rimrock/docs/guides/self-hosting.md";
const UNIT = "rimrock-server.service";
const API = "http://127.0.0.1:5050";
const AS_ADMIN = '-H "Authorization: Bearer $(cat /var/lib/rimrock-server/admin-token)"';

const sh = (script: string): string =>
  execFileSync("sh", ["-ec", script], { encoding: "utf8" }).trim();
const show = (property: string): string => sh(`systemctl show -P ${property} ${UNIT}`);
const assertWeightKept = (): void =>
  assert.match(
    sh(`curl -fs --retry 300 --retry-delay 2 --retry-all-errors ${AS_ADMIN} ${API}/weights`),
    /"kept"/,
  );

const checks: Record<keyof typeof SERVER_RULES, () => void | Promise<void>> = {
  install: () => {
    sh(/^cd \/usr\/local[^`]*/m.exec(readFileSync(GUIDE, "utf8"))?.[0] ?? "false");
    assert.equal(sh(`ps -o user= -p ${show("MainPID")}`), "rimrock");
    assert.equal(sh(`curl -s -o /dev/null -w '%{http_code}' ${API}/state`), "401");
    sh(`curl -fsS ${AS_ADMIN} -X PUT --json '[{"role":"kept","weight":2}]' ${API}/weights`);
  },
  export: () => {
    sh("systemctl start rimrock-export");
    assert.match(sh("ls -l /var/backups/rimrock/default"), /^-rw------- .*Z\.backup$/m);
  },
  crash: async () => {
    process.kill(Number(show("MainPID")), "SIGKILL");
    while (show("NRestarts") === "0") await sleep(1_000);
    assertWeightKept();
  },
  stop: () => {
    sh(`systemctl start ${UNIT}; systemctl stop ${UNIT}`);
    assert.equal(show("Result"), "success");
    assert.equal(sh("pgrep -u rimrock || true"), "");
  },
  reboot: () => {
    assertWeightKept();
    assert.equal(sh("systemctl is-active rimrock-export.timer"), "active");
  },
};

const isRebooted = existsSync(REBOOTED);
writeFileSync(REBOOTED, "");
for (const name of isRebooted
  ? (["reboot"] as const)
  : (["install", "export", "crash", "stop"] as const)) {
  const startMs = performance.now();
  let failure = "";
  try {
    await checks[name]();
  } catch (cause) {
    failure = `${cause}\n${sh("journalctl -o cat -n 30 -u 'rimrock-*'")}`;
  }
  const ms = Math.round(performance.now() - startMs);
  console.log(`CHECK ${JSON.stringify({ rule: SERVER_RULES[name], failure, ms })}`);
}
sh(`systemctl ${isRebooted ? "poweroff" : "reboot"}`);
