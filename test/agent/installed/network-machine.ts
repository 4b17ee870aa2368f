/** The virtual machine, plugged into the test bed's switch, with a shell on its serial line. */
import { execFileSync } from "node:child_process";
import { cpSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { newFolder } from "../../e2e/harness.ts";
import type { TestBed } from "../../network/bed.ts";
import { guestKernel } from "../containerizer/virtual-machine.ts";
import { prepareMachine } from "./machine.ts";
import { SHELL, ShellMachine } from "./shell-machine.ts";

export const VM_ADDRESS = "10.77.0.20";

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

export class NetworkMachine extends ShellMachine {
  readonly #bed: TestBed;
  #argv: readonly string[] = [];

  constructor(bed: TestBed) {
    super();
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
    await this.start("nsenter", [...enter, ...this.#argv]);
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
