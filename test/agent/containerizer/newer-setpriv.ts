/**
 * A setpriv(1) that loads filters of system calls, with its libraries, from Debian 13's packages:
 * Debian 12 has an older one.
 */
import { chmodSync, copyFileSync, cpSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { trixiePackages } from "../../support/trixie-packages.ts";

const PACKAGES = ["util-linux", "libcap-ng0", "libc6"];
const LIBRARIES = ["libc.so.6", "libcap-ng.so.0"];

/** Copies `setpriv` and its libraries into a folder. `seenAt`: its path at run time. */
export function placeNewerSetpriv(folder: string, seenAt = folder): void {
  const packages = trixiePackages(PACKAGES);
  const libraries = readdirSync(join(packages, "usr/lib")).find((name) => name.endsWith("-gnu"));
  if (libraries === undefined) throw new Error(`${packages} has no libraries; remove it`);
  const from = join(packages, "usr/lib", libraries);
  const loader = readdirSync(from).find((name) => name.startsWith("ld-linux"));
  if (loader === undefined) throw new Error(`${from} has no dynamic loader; remove ${packages}`);
  mkdirSync(folder, { recursive: true });
  for (const name of [loader, ...LIBRARIES]) {
    copyFileSync(join(from, name), join(folder, name));
  }
  cpSync(join(packages, "usr/bin/setpriv"), join(folder, "setpriv.bin"));
  const script = `#!/bin/sh\nexec ${seenAt}/${loader} --library-path ${seenAt} ${seenAt}/setpriv.bin "$@"\n`;
  writeFileSync(join(folder, "setpriv"), script);
  chmodSync(join(folder, "setpriv"), 0o755);
}
