/** Turns advice such as "install zstd and unzip" into the command of this distribution. */

import { RED_HAT_NAMES } from "../../worker/protocol/packages.ts";

const SAME =
  "bash bzip2 containernetworking-plugins coreutils crun gzip runc tar unzip util-linux wireguard-go wireguard-tools zstd";
const PACKAGE = `(?:${[...Object.keys(RED_HAT_NAMES), ...SAME.split(" ")].join("|")})`;
/** Advice that names a version asks for more than the distribution has. */
const ADVICE = new RegExp(`\\binstall (${PACKAGE}(?: and ${PACKAGE})*)\\b(?! \\d)`, "g");

/** `osRelease`: from /etc/os-release. Undefined without a package or a known distribution. */
export function installCommand(message: string, osRelease: string): string | undefined {
  const names = [...message.matchAll(ADVICE)].flatMap(([, list = ""]) => list.split(" and "));
  if (names.length === 0) return undefined;
  const family = osRelease.match(/^ID(?:_LIKE)?=.*$/gm)?.join(" ") ?? "";
  if (/debian|ubuntu/.test(family))
    return `apt-get update && apt-get install ${[...new Set(names)].join(" ")}`;
  if (!/rhel|fedora/.test(family)) return undefined;
  return `dnf install ${[...new Set(names.map((name) => RED_HAT_NAMES[name] ?? name))].join(" ")}`;
}
