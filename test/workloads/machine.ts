/**
 * A machine made of namespaces: its own network, hostname, processes and disk. The disk starts as a
 * copy-on-write view of this host's, so installed programs are there, and writes stay private.
 */
import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { dirname, join } from "node:path";
import { ROOT, says, startProcess, succeed, type TestProcess } from "../e2e/harness.ts";

const BRIDGE = "lan";
/** The programs of this host's user, such as another Python, are not on the machines. */
export const PATH = `${dirname(process.execPath)}:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin`;

/** $1: a directory for the disk; $2: the hostname; $3: what /opt shows; then shared directories. */
const BOOT = `
read pid _ </proc/self/stat
disk=$1; hostname "$2"; opt=$3; shift 3
mount -t tmpfs none "$disk"; cd "$disk"; mkdir upper work root
mount -t overlay -o lowerdir=/,upperdir=upper,workdir=work none root
for empty in tmp run; do mount -t tmpfs -o mode=1777 none root/$empty; done
mkdir root/run/lock
mount --rbind /dev root/dev; mount -t tmpfs -o mode=1777 none root/dev/shm
mount -t proc none root/proc; mount -t sysfs none root/sys
mount --rbind /sys/fs/cgroup root/sys/fs/cgroup
mkdir opt-upper opt-work
mount -t overlay -o "lowerdir=$opt,upperdir=opt-upper,workdir=opt-work" none root/opt
# Wrappers of programs in the host's /opt would shadow Debian's programs, and fail.
[ "$opt" = /opt ] || grep -lIs '^exec /opt/' root/usr/local/bin/* | xargs -r rm
for shared; do mkdir -p "root$shared"; mount --bind "$shared" "root$shared"; done
cd root; mkdir .old; pivot_root . .old; umount -l /.old; cd /
ip link set lo up; echo "booted as $pid"
cat <&3 >/dev/null & wait $!
cat /proc/[0-9]*/cgroup >&4`;

/**
 * Runs BOOT, which ends with its input, so also when this process is killed. Then removes what the
 * end of the namespaces leaves on the host: the cgroups of tasks, and the directory $0.
 */
const POWER = `
exec 3<&0 5>&1
cgroups=$(unshare --net --mount --uts --ipc --pid --kill-child "$@" 4>&1 >&5)
for path in $(echo "$cgroups" | grep -o ':/rimrock/[^/]*' | cut -c2- | sort -u); do
  find /sys/fs/cgroup$path /sys/fs/cgroup/*$path -depth -type d -delete 2>/dev/null
done
rmdir "$0" "$(dirname "$0")" 2>/dev/null`;

/** Accepts on a listening socket of the host, and connects from the machine. */
const RELAY = `
process.on("message", ({ host, port }, server) => {
  server.on("connection", (near) => {
    near.allowHalfOpen = true;
    const far = require("net").connect({ host, port, allowHalfOpen: true, noDelay: true });
    near.setNoDelay().on("error", () => far.destroy()).pipe(far);
    far.on("error", () => near.destroy()).pipe(near);
  });
  console.log("relaying");
});`;

export class Machine {
  readonly name: string;
  readonly address: string;
  #power: TestProcess | undefined;
  /** A process in the network namespace that has the other end of the cable. */
  #switchPid: number | undefined;
  /** Of its first process. */
  pid = 0;
  isOn = false;

  constructor(name: string, address: string) {
    this.name = name;
    this.address = address;
  }

  /**
   * `opt`: the host's directory that the machine has as /opt. `kept`: directories of the host that
   * it has at the same paths. They are all that survives until its next boot.
   */
  async boot(folder: string, { opt = "/opt", kept = [] as string[] } = {}): Promise<void> {
    const disk = join(folder, this.name);
    mkdirSync(disk, { recursive: true });
    // The checkout, and a Node outside the root file system, such as one in a home directory.
    const shared = [ROOT, ...[dirname(process.execPath)].filter((it) => !it.startsWith("/usr/"))];
    const script = ["sh", "-ec", BOOT, "boot", disk, this.name, opt, ...shared, ...kept];
    this.#power = startProcess("sh", ["-c", POWER, disk, ...script], { stdio: "pipe" });
    this.pid = Number((await says(this.#power, /booted as (\d+)/))[1]);
    this.isOn = true;
    this.write("/run/boot_id", `${randomUUID()}\n`);
    await this.sh("mount --bind /run/boot_id /proc/sys/kernel/random/boot_id");
    const command = `#!/bin/sh\nexec "${process.execPath}" "${ROOT}/agent/bin/rimrock.mjs" "$@"\n`;
    this.write("/usr/local/bin/rimrock", command, 0o755);
  }

  /** Connects the machine to the switch that `createSwitch` made for this pid. */
  plugInto(switchPid: number): void {
    this.#switchPid = switchPid;
    // The same hardware address at every boot, as the neighbors remember it.
    const mac = `02:00:00:00:01:${Number(this.address.split(".")[3]).toString(16)}`;
    const cable = `ip link del ${this.name} 2>/dev/null || true
      ip link add ${this.name} type veth peer name eth0 address ${mac} netns ${this.pid}`;
    inNetworkOf(switchPid, `${cable}; ip link set ${this.name} master ${BRIDGE} up`);
    const route = `ip route add default via ${this.address.replace(/\d+$/, "1")}`;
    inNetworkOf(this.pid, `${addressScript("eth0", this.address)}; ${route}`);
  }

  /** The arguments of `nsenter` that run a program on this machine. */
  enter(...argv: readonly string[]): string[] {
    return [`--target=${this.pid}`, "--net", "--mount", "--uts", "--ipc", "--pid", ...argv];
  }

  start(argv: readonly string[], env: Readonly<Record<string, string>> = {}): TestProcess {
    // This process's own temporary directory does not exist on the machine.
    return startProcess("nsenter", this.enter(...argv), { env: { TMPDIR: "/tmp", ...env } });
  }

  /** The standard output of a script. Throws unless it succeeds. */
  async sh(script: string, env: Readonly<Record<string, string>> = {}): Promise<string> {
    return (await succeed(this.start(["sh", "-ec", script], { PATH, ...env }))).out.join("\n");
  }

  /** Returns a port of this process's loopback that leads to `host:port` as the machine sees it. */
  async expose(port: number, host = "127.0.0.1"): Promise<number> {
    const server = createServer().listen(0, "127.0.0.1");
    await once(server, "listening");
    const address = server.address();
    if (address === null || typeof address === "string") throw new Error("no TCP address");
    const relay = startProcess("nsenter", this.enter(process.execPath, "-e", RELAY), {
      stdio: ["ignore", "pipe", "pipe", "ipc"],
    });
    relay.child.send({ host, port }, server);
    await says(relay, /relaying/).finally(() => server.close());
    return address.port;
  }

  /** Where this process finds a file of the machine. */
  pathOf(path: string): string {
    return `/proc/${this.pid}/root${path}`;
  }

  write(path: string, text: string, mode = 0o644): void {
    // An absolute symbolic link would lead to the host's file.
    execFileSync(
      "nsenter",
      this.enter("sh", "-ec", 'rm -f "$0"; mkdir -p "$1"', path, dirname(path)),
    );
    writeFileSync(this.pathOf(path), text, { mode });
  }

  /** Switches its port at the switch on or off. */
  setLink(state: "up" | "down"): void {
    if (this.#switchPid) inNetworkOf(this.#switchPid, `ip link set ${this.name} ${state}`);
  }

  /** Cuts the cable first, so that peers see silence instead of closed connections. */
  powerOff(): void {
    this.setLink("down");
    this.#power?.child.stdin?.end();
    this.isOn = false;
  }

  /** Resolves when nothing of the machine is left on the host. */
  async dismantle(): Promise<void> {
    this.#power?.child.stdin?.end();
    this.isOn = false;
    await this.#power?.ended;
  }
}

/** Makes a bridge in the network namespace of `pid`, which must not be the host's. */
export function createSwitch(pid: number, address: string): void {
  // By default a bridge takes the lowest address of its ports, so a new machine could change it.
  const bridge = `ip link add ${BRIDGE} address 02:00:00:00:00:01 type bridge`;
  inNetworkOf(pid, `ip link set lo up; ${bridge}; ${addressScript(BRIDGE, address)}`);
}

/** Linux routes 127.0.0.0/8 between machines only on request. Both steps affect one namespace. */
function addressScript(device: string, address: string): string {
  const routeLoopback = `ip address del 127.0.0.1/8 dev lo; ip address add 127.0.0.1/16 dev lo
    echo 1 >/proc/sys/net/ipv4/conf/all/route_localnet`;
  const add = `ip address add ${address}/24 dev ${device} scope global; ip link set ${device} up`;
  return address.startsWith("127.") ? `${routeLoopback}; ${add}` : add;
}

function inNetworkOf(pid: number, script: string): void {
  execFileSync("nsenter", [`--target=${pid}`, "--net", "sh", "-ec", script]);
}
