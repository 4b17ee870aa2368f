/**
 * Waits for nvidia-cdi-refresh.service, which writes the GPUs' CDI spec at each boot.
 *
 * The agent's unit cannot be ordered after it. In version 1.19.0 of NVIDIA's toolkit, the service
 * starts after multi-user.target, and systemd would break that cycle by not starting the agent.
 */
import { existsSync } from "node:fs";
import { uptime } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import {
  CDI_DIRECTORIES,
  distinctDevices,
  editsOf,
  readCdi,
} from "../containerizer/devices/cdi.ts";
import { outdatedIn } from "../containerizer/devices/outdated.ts";
import { NVIDIA_KIND } from "../containerizer/devices/spec.ts";

const UNIT = "nvidia-cdi-refresh.service";
const WAIT_SECONDS = 60;
/** A later start is a restart of the agent, and the service has had its time. */
const BOOT_MS = 600_000;

interface Boot {
  /** Exists if the service is enabled. */
  readonly unitLink: string;
  readonly cdiDirectories: readonly string[];
  readonly uptimeMs: number;
  sleep(delayMs: number): Promise<void>;
}

export async function awaitCdiRefresh(
  log: (line: string) => void,
  boot: Boot = thisBoot(),
): Promise<void> {
  if (boot.uptimeMs > BOOT_MS || !existsSync(boot.unitLink)) return;
  for (let second = 0; second < WAIT_SECONDS; second++) {
    const devices = distinctDevices(await readCdi(boot.cdiDirectories), NVIDIA_KIND);
    if (devices.length > 0 && outdatedIn(editsOf(devices)).length === 0) return;
    if (second === 0) log(`waiting up to ${WAIT_SECONDS} s for ${UNIT} to write the CDI spec`);
    await boot.sleep(1_000);
  }
  log(`the CDI spec of ${NVIDIA_KIND} is still missing or out of date; see journalctl -u ${UNIT}`);
}

function thisBoot(): Boot {
  const unitLink = `/etc/systemd/system/multi-user.target.wants/${UNIT}`;
  return { unitLink, cdiDirectories: CDI_DIRECTORIES, uptimeMs: uptime() * 1_000, sleep };
}
