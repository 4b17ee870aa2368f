/** What `npm run installed -- server` puts on the machine, and checks there. */
import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";

export const SERVER_RULES = {
  install: "the guide's commands start a closed cluster under its own user",
  export: "the export service writes a private file",
  crash: "systemd restarts a killed server, which has kept its state",
  stop: "stopping the service succeeds, and leaves no process",
  reboot: "the server and the timer run after a reboot",
} as const;

/** Packs and installs Rimrock as the guide says, but from outside: the machine has no network. */
export function installPackage(root: string): void {
  const npm = (...args: string[]): string => execFileSync("npm", args, { encoding: "utf8" });
  const folder = join(root, "guest");
  mkdirSync(folder, { recursive: true });
  const file = npm("pack", "--silent", "--pack-destination", folder).trim().split("\n").at(-1);
  npm("install", "--global", "--prefix", join(root, "usr/local"), `${folder}/${file}`);
}
