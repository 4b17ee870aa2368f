/** The virtual machine, plugged into the test bed's switch, with a shell on its serial line. */
import { execFileSync } from "node:child_process";
import { cpSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { defined } from "../../../worker/std/assert.ts";
import { newFolder, startProcess, type TestProcess, textOf, until } from "../../e2e/harness.ts";
import type { TestBed } from "../../network/bed.ts";
import { guestKernel } from "../containerizer/virtual-machine.ts";
import { prepareMachine } from "./machine.ts";

export const VM_ADDRESS = "10.77.0.20";
/** An emulated machine is slow. */
export const PATIENCE_MS = 600_000;

const PACKAGES =
  "kmod,dbus,ufw,firewalld,crun,zstd,containernetworking-plugins,conntrack,iproute2,iptables,wireguard-tools";
const CARD = "-netdev tap,id=lan,ifname=vm,script=no,downscript=no -device virtio-net,netdev=lan";

const NETWORK_UNIT = `[Unit]
Before=network-online.target
[Service]
Type=oneshot
ExecStart=modprobe virtio_net
ExecStart=ip address add ${VM_ADDRESS}/24 dev eth0
ExecStart=ip link set eth0 up
ExecStart=ip route add default via 10.77.0.1
RemainAfterExit=yes
[Install]
WantedBy=network-online.target multi-user.target
`;

/**
 * Makes a power cut lose all that was not synced, however slow the machine is: the kernel neither
 * writes data after 30 s, nor guesses where a program has left out a sync. Then runs each line.
 */
const SHELL = `echo 0 >/proc/sys/vm/dirty_writeback_centisecs
mount -o remount,noauto_da_alloc /
exec </dev/ttyS0
stty -echo
while printf '\\nEXIT %s\\n' $?; read -r line; do sh -ec "$line" </dev/null; done
`;

export class NetworkMachine {
  readonly #bed: TestBed;
  #argv: readonly string[] = [];
  #qemu: TestProcess | undefined;

  constructor(bed: TestBed) {
    this.#bed = bed;
  }

  /** Makes its disk and its cable, which exists only in the bed's network namespace. */
  async create(): Promise<void> {
    const guest = { packages: PACKAGES, hasNode: true, script: SHELL, prepare };
    this.#argv = [...(await prepareMachine(newFolder(), guest)), ...CARD.split(" ")];
    await this.#bed.sh("ip tuntap add vm mode tap; ip link set vm master lan up");
  }

  async boot(): Promise<void> {
    const enter = [`--target=${this.#bed.control.pid}`, "--net", "qemu-system-x86_64"];
    this.#qemu = startProcess("nsenter", [...enter, ...this.#argv], { stdio: "pipe" });
    await this.#outputFrom(0);
  }

  /** The guest's page cache ends with QEMU. */
  async cutPower(): Promise<void> {
    const qemu = defined(this.#qemu, "the machine was booted");
    qemu.child.kill("SIGKILL");
    await qemu.ended;
  }

  /** Runs one line, and returns its stdout and stderr. Throws with them if it fails. */
  sh(line: string): Promise<string> {
    const { child, out } = defined(this.#qemu, "the machine was booted");
    child.stdin?.write(`${line}\n`);
    return this.#outputFrom(out.length);
  }

  async #outputFrom(start: number): Promise<string> {
    const qemu = defined(this.#qemu, "the machine was booted");
    const isEnd = (line: string, at: number): boolean => at >= start && /^EXIT \d+$/.test(line);
    await until(() => qemu.out.some(isEnd), {
      what: () => `the machine's shell responds:\n${textOf(qemu).slice(-3_000)}`,
      withinMs: PATIENCE_MS,
      unless: () => qemu.child.exitCode !== null || qemu.child.signalCode !== null,
    });
    const end = qemu.out.findIndex(isEnd);
    const output = qemu.out.slice(start, end).join("\n").trim();
    if (qemu.out[end] !== "EXIT 0") throw new Error(`${qemu.out[end]}: ${output}`);
    return output;
  }
}

function prepare(root: string): void {
  const { modules } = guestKernel();
  cpSync(modules, join(root, "usr/lib/modules"), { recursive: true });
  execFileSync("chroot", [root, "/usr/sbin/depmod", ...readdirSync(modules)]);
  cpSync("/bin/busybox", join(root, "usr/local/bin/busybox"));
  writeFileSync(join(root, "etc/hostname"), "vm\n");
  writeFileSync(join(root, "etc/hosts"), `127.0.0.1 localhost\n${VM_ADDRESS} vm\n`);
  writeFileSync(join(root, "etc/resolv.conf"), "nameserver 10.77.0.1\n");
  writeFileSync(join(root, "etc/systemd/system/lan.service"), NETWORK_UNIT);
  execFileSync("systemctl", ["--quiet", `--root=${root}`, "enable", "lan.service"]);
  execFileSync("systemctl", ["--quiet", `--root=${root}`, "disable", "firewalld.service"]);
}
