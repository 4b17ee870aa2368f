/**
 * Gives unpacked files the extended attributes of their archive, which include ACLs and file
 * capabilities. Node cannot set them, so Perl does. It starts only if the archive has any.
 */

import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { formatCount } from "../../../worker/std/readable.ts";
import { BARE_ENVIRONMENT, describeExit, exitOf } from "../../system/programs.ts";
import type { Member } from "../../system/tar-members.ts";
import script from "./set-attributes.pl";

const PREFIX = "SCHILY.xattr.";
/** Labels and settings that each machine or file system assigns by itself. */
const OF_MACHINE = /^(?:security\.(?:selinux$|ima$|evm$|SMACK64)|trusted\.SGI_ACL_|btrfs\.)/;
/** What a file's owner may set. An ACL grants no more than a mode could. */
const OF_OWNER = /^(?:user\.|system\.posix_acl_(?:access|default)$)/;
/** The number of lsetxattr(2), which follows no link. */
const LSETXATTR: Readonly<Record<string, number>> = { x64: 189, arm64: 6, riscv64: 6, arm: 227 };

interface Setter {
  /** Returns the error, or an empty string. */
  set(fields: readonly Buffer[]): Promise<string>;
  close(): void;
}

export class Attributes {
  readonly #isTrusted: boolean;
  #setter: Setter | undefined;
  #omitted = 0;
  #example = "";

  /** Only a trusted archive may set attributes that grant rights, such as file capabilities. */
  constructor({ isTrusted }: { readonly isTrusted: boolean }) {
    this.#isTrusted = isTrusted;
  }

  /** Call it after chown, which clears capabilities, and while the owner may write to the file. */
  async set(path: Buffer, pax: Member["pax"], shownName: string): Promise<void> {
    const omit = (name: string, why: string): void => {
      if (this.#omitted++ === 0)
        this.#example = `'${name.slice(0, 255)}' of '${shownName}': ${why}`;
    };
    // In reverse order, `user.*` precedes the ACL, which may take away the permission to write.
    const keys = [...pax.keys()].filter((it) => it.startsWith(PREFIX)).sort();
    for (const key of keys.reverse()) {
      // GNU tar escapes these two characters.
      const name = key.slice(PREFIX.length).replace(/%3D|%25/g, decodeURIComponent);
      if (OF_MACHINE.test(name)) continue;
      if (!this.#isTrusted && !OF_OWNER.test(name)) {
        omit(name, "only an operator may set it");
        continue;
      }
      this.#setter ??= startSetter();
      const texts = [name, pax.get(key) ?? ""].map((it) => Buffer.from(it, "latin1"));
      const error = await this.#setter.set([path, ...texts]);
      if (error) omit(name, error);
    }
    const hasTextAcl = pax.has("SCHILY.acl.access") || pax.has("SCHILY.acl.default");
    if (hasTextAcl && !keys.some((it) => it.startsWith(`${PREFIX}system.posix_acl_`)))
      omit("system.posix_acl_access", "pack it with tar --xattrs --xattrs-include='*'");
  }

  /** A sentence, unless all attributes were set. */
  get loss(): string | undefined {
    if (this.#omitted === 0) return undefined;
    return `Could not set ${formatCount(this.#omitted, "extended attribute")} (${this.#example}).`;
  }

  close(): void {
    this.#setter?.close();
  }
}

function startSetter(): Setter {
  const call = process.platform === "linux" ? LSETXATTR[process.arch] : undefined;
  if (call === undefined)
    return { set: async () => `not supported on ${process.arch}`, close() {} };
  const child = spawn("perl", ["-e", script, String(call)], { env: BARE_ENVIRONMENT });
  const failure = exitOf(child).then((exit) => describeExit("perl", exit));
  const answers = createInterface(child.stdout)[Symbol.asyncIterator]();
  // If Perl has ended, its exit says why.
  child.stdin.on("error", () => {});
  return {
    async set(fields) {
      child.stdin.write(`${fields.map((it) => it.toString("hex")).join()}\n`);
      const answer = await answers.next();
      return answer.done ? await failure : answer.value;
    },
    close: () => child.stdin.end(),
  };
}
