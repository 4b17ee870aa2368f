/**
 * The v1 device allowlist. v2 needs a compiled BPF program for this, so there a private /dev and
 * the lack of CAP_MKNOD keep devices out of reach.
 */
import { statSync } from "node:fs";
import { ok, type Result } from "../../../../worker/std/result.ts";
import type { FileError } from "../../../system/types.ts";
import { type Controller, writeCgroupFile } from "../cgroup-file.ts";

export const devices: Controller = {
  1: { apply: () => ok(undefined), usage: () => ok({}) },
  2: undefined,
};

/** As in Mesos: mknod for any device, access to these. Numbers: the kernel's devices.txt. */
const ALWAYS = [
  ...["c *:* m", "b *:* m"],
  ...["c 1:3 rwm", "c 1:5 rwm", "c 1:7 rwm", "c 1:8 rwm", "c 1:9 rwm"],
  // The controlling terminal, and the pseudo-terminals of script(1).
  ...["c 5:0 rwm", "c 5:2 rwm", "c 136:* rwm"],
];

/** `more`: the nodes on the host, and the access to each. Default: "rwm". */
export function allowDevices(
  cgroup: string,
  more: readonly { readonly path: string; readonly access?: string }[],
): Result<void, FileError> {
  const denied = writeCgroupFile(cgroup, "devices.deny", "a");
  if (!denied.ok) return denied;
  const further = more.flatMap(({ path, access = "rwm" }) => {
    const stat = statSync(path, { throwIfNoEntry: false });
    const type = stat?.isBlockDevice() ? "b" : stat?.isCharacterDevice() ? "c" : undefined;
    return stat && type ? `${type} ${numbersOf(stat.rdev).join(":")} ${access}` : [];
  });
  return writeCgroupFile(cgroup, "devices.allow", ...ALWAYS, ...further);
}

/** Splits a dev_t, in which Linux interleaves the bits of the two numbers. */
export function numbersOf(device: number): readonly [major: number, minor: number] {
  const bits = BigInt(device);
  const major = ((bits >> 8n) & 0xfffn) | ((bits >> 32n) & ~0xfffn);
  const minor = (bits & 0xffn) | ((bits >> 12n) & ~0xffn & 0xffffffffn);
  return [Number(major), Number(minor)];
}
