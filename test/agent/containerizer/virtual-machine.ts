/**
 * A cgroup v2 machine on a host that may lack v2: Debian's cloud kernel under QEMU's software
 * emulation, with Node, the real shell tools, and our bundles in its memory. No disk, no network.
 */

import { execFileSync, spawn } from "node:child_process";
import {
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { KERNEL_OPTIONS, machineOptions } from "../../support/emulation.ts";
import { bundleTo } from "./launcher-command.ts";
import { placeNewerSetpriv } from "./newer-setpriv.ts";

/** Download cache for virtual machines. */
export const guestCache = join(process.cwd(), "node_modules/.cache/rimrock-guest");
/** Only against a hang: the checks take about seven minutes on two slow cores. */
const TIMEOUT_MS = 1_200_000;
/** Programs that busybox lacks, or implements differently from real agent hosts. */
const REAL_TOOLS = [
  "/bin/dash",
  "/bin/bash",
  "/usr/bin/env",
  "/usr/bin/setsid",
  "/usr/bin/unshare",
  "/usr/bin/nsenter",
  "/usr/bin/mount",
  "/usr/bin/prlimit",
  "/usr/bin/script",
  "/usr/bin/stty",
];

const RUNTIME_TOOLS = ["/usr/bin/crun", "/usr/sbin/runc", "/usr/bin/perl"];

/** A runtime cannot leave the kernel's initial root, so the files are copied to another. */
const FIRST = `#!/bin/sh
export PATH=/usr/bin:/bin
insmod /guest/overlay.ko
mkdir /new && mount -t tmpfs -o mode=755 root /new
cp -a $(ls -d /* | grep -vx /new) /new
exec switch_root /new /guest/init
`;

const INIT = `#!/bin/sh
export PATH=/usr/bin:/bin
mount -t proc proc /proc; mount -t sysfs sys /sys; mount -t devtmpfs dev /dev; mount -t tmpfs tmp /tmp
chmod 1777 /tmp; mkdir -p /mnt /dev/shm; mount -t tmpfs shm /dev/shm
mkdir -p /dev/pts; mount -t devpts pts /dev/pts; ln -sf pts/ptmx /dev/ptmx; chmod 666 /dev/pts/ptmx
mount -t cgroup2 cgroup2 /sys/fs/cgroup
export RIMROCK_LAUNCHER=/guest/launcher.mjs RIMROCK_TEST_SLOWNESS=6
node /guest/guest.mjs
poweroff -f
`;

/** Everything the machine printed, the checks' lines among it. `runtime`: see `guest.ts`. */
export async function runGuest(runtime = ""): Promise<string> {
  const { image: kernel } = guestKernel();
  const work = mkdtempSync(join(tmpdir(), "rimrock-guest-"));
  try {
    const root = join(work, "root");
    await fillRoot(root, runtime);
    const initrd = join(work, "initrd");
    execFileSync("sh", [
      "-c",
      'cd "$1" && find . | cpio -o -H newc --quiet >"$2"',
      "sh",
      root,
      initrd,
    ]);
    return await boot(kernel, initrd);
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}

/** Debian's cloud kernel, and the folder of its modules. */
export function guestKernel(): { readonly image: string; readonly modules: string } {
  const image = findKernel() ?? downloadKernel();
  return { image, modules: join(guestCache, "kernel", "lib", "modules") };
}

function findKernel(): string | undefined {
  const directory = join(guestCache, "kernel", "boot");
  const name = existsSync(directory)
    ? readdirSync(directory).find((file) => file.startsWith("vmlinuz-"))
    : undefined;
  return name === undefined ? undefined : join(directory, name);
}

function downloadKernel(): string {
  mkdirSync(guestCache, { recursive: true });
  const depends = execFileSync("apt-cache", ["depends", "linux-image-cloud-amd64"], {
    encoding: "utf8",
  });
  const name = /linux-image-\d\S*/.exec(depends)?.[0];
  if (name === undefined)
    throw new Error(`apt knows no cloud kernel (run apt-get update): ${depends}`);
  execFileSync("apt-get", ["download", "-q", name], { cwd: guestCache, stdio: "pipe" });
  const archive = readdirSync(guestCache).find(
    (file) => file.startsWith(name) && file.endsWith(".deb"),
  );
  if (archive === undefined)
    throw new Error(`apt-get download left no package of ${name} in ${guestCache}`);
  execFileSync("dpkg-deb", ["-x", join(guestCache, archive), join(guestCache, "kernel")]);
  rmSync(join(guestCache, archive));
  const kernel = findKernel();
  if (kernel === undefined) throw new Error(`The package ${name} holds no kernel`);
  return kernel;
}

async function fillRoot(root: string, runtime: string): Promise<void> {
  for (const directory of ["bin", "usr/bin", "proc", "sys", "dev", "tmp", "guest", "etc"]) {
    mkdirSync(join(root, directory), { recursive: true });
  }
  const busybox = execFileSync("which", ["busybox"], { encoding: "utf8" }).trim();
  copyFileSync(busybox, join(root, "bin/busybox"));
  for (const applet of execFileSync(busybox, ["--list"], { encoding: "utf8" }).trim().split("\n")) {
    if (applet !== "busybox" && applet !== "sh") symlinkSync("busybox", join(root, "bin", applet));
  }
  symlinkSync("dash", join(root, "bin/sh"));
  for (const tool of [...REAL_TOOLS, ...RUNTIME_TOOLS]) install(root, tool, tool);
  const setpriv = "/usr/lib/newer-setpriv";
  placeNewerSetpriv(join(root, setpriv), setpriv);
  cpSync(join(root, setpriv, "setpriv"), join(root, "usr/bin/setpriv"));
  install(root, process.execPath, "/usr/bin/node");
  writeFileSync(
    join(root, "etc/passwd"),
    "root:x:0:0::/:/bin/sh\nnobody:x:65534:65534::/:/bin/sh\n",
  );
  writeFileSync(join(root, "etc/group"), "root:x:0:\nnogroup:x:65534:\n");
  const init = INIT.replace("node ", `RIMROCK_TEST_RUNTIME=${runtime} node `);
  writeFileSync(join(root, "guest/init"), init, { mode: 0o755 });
  writeFileSync(join(root, "init"), FIRST, { mode: 0o755 });
  const { modules } = guestKernel();
  const overlay = join(modules, readdirSync(modules)[0] ?? "", "kernel/fs/overlayfs/overlay.ko");
  copyFileSync(overlay, join(root, "guest/overlay.ko"));
  await bundleTo("guest.ts", join(root, "guest/guest.mjs"));
  await bundleTo("launcher.ts", join(root, "guest/launcher.mjs"));
}

/** Copies a program with the libraries it loads. */
function install(root: string, from: string, to: string): void {
  const libraries = execFileSync("ldd", [from], { encoding: "utf8" }).match(/\/\S+/g) ?? [];
  for (const [source, target] of [
    [from, to] as const,
    ...libraries.map((path) => [path, path] as const),
  ]) {
    const path = join(root, target);
    rmSync(path, { force: true });
    mkdirSync(dirname(path), { recursive: true });
    copyFileSync(source, path);
  }
}

function boot(kernel: string, initrd: string): Promise<string> {
  const argv = [
    // The checks run side by side, and some measure their own CPU time.
    ...machineOptions({ cpus: 2 }),
    "-no-reboot",
    "-serial",
    "stdio",
    "-kernel",
    kernel,
    "-initrd",
    initrd,
  ];
  argv.push("-append", KERNEL_OPTIONS);
  const qemu = spawn("qemu-system-x86_64", argv, { stdio: ["ignore", "pipe", "pipe"] });
  const timer = setTimeout(() => qemu.kill("SIGKILL"), TIMEOUT_MS);
  let printed = "";
  for (const stream of [qemu.stdout, qemu.stderr]) {
    stream.setEncoding("utf8").on("data", (text: string) => {
      printed += text;
    });
  }
  return new Promise((resolve, reject) => {
    qemu.on("error", reject);
    qemu.on("close", () => {
      clearTimeout(timer);
      resolve(printed);
    });
  });
}
