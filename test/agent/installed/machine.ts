/**
 * A standard Debian machine with systemd and a disk, under QEMU's software emulation. It prints to
 * the serial line.
 */

import { execFileSync, spawn } from "node:child_process";
import {
  copyFileSync,
  existsSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { build } from "esbuild";
import { TEXT_LOADERS } from "../../../agent/dev/text-loaders.mjs";
import { textHash } from "../../../worker/std/text-hash.ts";
import { KERNEL_OPTIONS, machineOptions } from "../../support/emulation.ts";
import { guestCache, guestKernel } from "../containerizer/virtual-machine.ts";

/** The guest gets a copy of this Node, and Node 26 needs libatomic. */
const PACKAGES = "systemd,systemd-sysv,curl,util-linux,procps,libatomic1";
const DISK = "3G";
/** The modules that the kernel needs to find its disk, in dependency order. Some are built in. */
const MODULES = [
  "virtio_ring",
  "virtio",
  "virtio_pci_modern_dev",
  "virtio_pci_legacy_dev",
  "virtio_pci",
  "virtio_blk",
];

const INIT = `#!/bin/busybox sh
/bin/busybox mount -t proc proc /proc
/bin/busybox mount -t devtmpfs dev /dev
for module in /modules/*; do /bin/busybox insmod $module; done
/bin/busybox mount -t ext4 /dev/vda /disk
/bin/busybox umount /proc
/bin/busybox mount --move /dev /disk/dev
exec /bin/busybox switch_root /disk /lib/systemd/systemd
`;

const GUEST_UNIT = `[Unit]
After=basic.target
[Service]
ExecStart=/bin/sh -c 'exec sh /guest/script >/dev/ttyS0 2>&1'
[Install]
WantedBy=multi-user.target
`;

export interface Guest {
  /** Shell commands that run after each boot. */
  readonly script: string;
  /** More of Debian's packages, joined by commas. */
  readonly packages?: string;
  /** Default: Debian 12, with the kernel of `guestKernel`. Otherwise `packages` needs a kernel. */
  readonly suite?: "unstable";
  /** Whether Node.js is installed system-wide. */
  readonly hasNode: boolean;
  /** Adds files to the machine, whose root directory is at this path. */
  prepare(root: string): void | Promise<void>;
}

/** `say` is called with every line as it is printed. */
export async function runMachine(guest: Guest, say: (line: string) => void): Promise<void> {
  const work = mkdtempSync(join(tmpdir(), "rimrock-installed-"));
  try {
    await boot(await prepareMachine(work, guest), say);
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}

/** Puts the machine's files into the folder `work`, and returns QEMU's arguments. */
export async function prepareMachine(work: string, guest: Guest): Promise<string[]> {
  const root = join(work, "root");
  await fillRoot(root, guest);
  const { image, modules } = guest.suite
    ? { image: join(root, "vmlinuz"), modules: join(root, "usr/lib/modules") }
    : guestKernel();
  const [kernel, disk] = [join(work, "kernel"), join(work, "disk.img")];
  copyFileSync(image, kernel);
  const initrd = makeInitrd(work, modules);
  execFileSync("truncate", ["-s", DISK, disk]);
  execFileSync("mke2fs", ["-q", "-t", "ext4", "-d", root, disk]);
  rmSync(root, { recursive: true });
  return [
    // With two CPUs, the guest's kernel can crash ("Oops: int3") while it patches its own code.
    ...machineOptions({ cpus: 1 }),
    ...["-serial", "stdio", "-kernel", kernel, "-initrd", initrd],
    ...["-append", `${KERNEL_OPTIONS} systemd.show_status=0`],
    ...["-drive", `file=${disk},if=virtio,format=raw,cache=unsafe`],
  ];
}

/** Debian's packages as a tar file, made once. The variant "extract" only unpacks them. */
export function debian(packages: string, { suite = "bookworm", variant = "minbase" } = {}): string {
  const tar = join(guestCache, `${suite}-${variant}-${textHash(packages)}.tar`);
  if (existsSync(tar)) return tar;
  mkdirSync(guestCache, { recursive: true });
  // A mirror that is a snapshot needs this setting, so the guest gets it if the host has it.
  const expiry = execFileSync("apt-config", ["dump", "Acquire::Check-Valid-Until"]).toString();
  const options = [`--variant=${variant}`, `--include=${packages}`, suite, `${tar}.new`];
  if (expiry !== "") options.unshift(`--aptopt=${expiry.trim()}`);
  execFileSync("mmdebstrap", ["--quiet", "--format=tar", ...options], { stdio: "inherit" });
  execFileSync("mv", [`${tar}.new`, tar]);
  return tar;
}

async function fillRoot(root: string, guest: Guest): Promise<void> {
  mkdirSync(join(root, "guest"), { recursive: true });
  const unwanted = ["./dev/*", "./usr/share/doc", "./usr/share/man", "./usr/share/locale"];
  const excludes = [...unwanted, "./var/cache/apt/*"].map((path) => `--exclude=${path}`);
  const packages = guest.packages ? `${PACKAGES},${guest.packages}` : PACKAGES;
  execFileSync("tar", ["-C", root, "-xf", debian(packages, guest), ...excludes]);
  copyFileSync(process.execPath, join(root, "guest/node"));
  if (guest.hasNode) linkSync(join(root, "guest/node"), join(root, "usr/local/bin/node"));
  writeFileSync(join(root, "guest/script"), guest.script);
  await guest.prepare(root);
  const units = join(root, "etc/systemd/system");
  writeFileSync(join(units, "guest.service"), GUEST_UNIT);
  execFileSync("systemctl", ["--quiet", `--root=${root}`, "enable", "guest.service"]);
  // Without udev, nothing announces the serial line.
  for (const unit of ["getty.target", "serial-getty@ttyS0.service"]) {
    execFileSync("ln", ["-sf", "/dev/null", join(units, unit)]);
  }
}

function makeInitrd(work: string, modules: string): string {
  const root = join(work, "initrd.d");
  for (const folder of ["bin", "modules", "proc", "dev", "disk"]) {
    mkdirSync(join(root, folder), { recursive: true });
  }
  const busybox = execFileSync("which", ["busybox"], { encoding: "utf8" }).trim();
  copyFileSync(busybox, join(root, "bin/busybox"));
  for (const [index, module] of MODULES.entries()) {
    const found = execFileSync("find", [modules, "-name", `${module}.ko*`], { encoding: "utf8" });
    if (found === "") continue;
    // With these options, xz copies a file that is not compressed.
    writeFileSync(join(root, `modules/${index}.ko`), execFileSync("xz", ["-dcf", found.trim()]));
  }
  writeFileSync(join(root, "init"), INIT, { mode: 0o755 });
  const initrd = join(work, "initrd");
  const pack = 'cd "$1" && find . | cpio -o -H newc --quiet >"$2"';
  execFileSync("sh", ["-c", pack, "sh", root, initrd]);
  return initrd;
}

export async function bundle(entry: string, outfile: string): Promise<void> {
  const requires =
    'import { createRequire as requireFrom } from "node:module"; const require = requireFrom("/");';
  await build({
    ...{
      entryPoints: [entry],
      outfile,
      bundle: true,
      loader: TEXT_LOADERS,
      platform: "node",
      format: "esm",
    },
    ...{ target: "node20", logLevel: "error", banner: { js: requires } },
  });
}

function boot(argv: readonly string[], say: (line: string) => void): Promise<void> {
  const qemu = spawn("qemu-system-x86_64", argv, { stdio: ["ignore", "pipe", "inherit"] });
  let rest = "";
  qemu.stdout.setEncoding("utf8").on("data", (text: string) => {
    const lines = (rest + text).split(/\r?\n/);
    rest = lines.pop() ?? "";
    for (const line of lines) say(line);
  });
  return new Promise((resolve, reject) => {
    qemu.on("error", reject);
    qemu.on("close", () => resolve());
  });
}
