/**
 * What tests need of the machine. A test whose need is not met is skipped and says why; with
 * RIMROCK_REQUIRE=all in the environment (or a list of names) it fails instead, so that a machine
 * that should be able to run everything cannot pass by skipping.
 *
 *   const cgroups = requirement("cgroups");
 *   describe.skipIf(cgroups.missing)(cgroups.title("the cgroups containerizer"), () => { ... });
 */
import { spawnSync } from "node:child_process";
import { accessSync, constants, existsSync, readdirSync, realpathSync } from "node:fs";

export type RequirementName =
  | "root"
  | "loop-devices"
  | "cgroups"
  | "docker"
  | "oci-runtimes"
  | "podman"
  | "compose"
  | "pebble"
  | "oldest-node"
  | "newer-caddy"
  | "django-app"
  | "qemu"
  | "debian-guest"
  | "postgres"
  | "redis"
  | "mesos-go"
  | "java"
  | "cpp"
  | "debian-packages"
  | "curl"
  | "dig"
  | "git"
  | "openssl"
  | "perl"
  | "network-namespaces"
  | "test-bed"
  | "name-clients"
  | "cni"
  | "nftables"
  | "proxies"
  | "server-tools"
  | "mpi"
  | "recent-mpi"
  | "wireguard"
  | "workloads"
  | "minio"
  | "restic"
  | "databases"
  | "two-restics"
  | "chromium"
  | "python"
  | "python-marathon"
  | "python-venv"
  | "python2"
  | "ipmi"
  | "wakeonlan"
  | "moto"
  | "cloud-init"
  | "slurm"
  | "slurm-clients"
  | "prometheus"
  | "archivers"
  | "image-tools";

/** Where Debian installs the sources of Go libraries. */
export const MESOS_GO_PATH = "/usr/share/gocode";

export interface Requirement {
  /** True: skip. Never true when RIMROCK_REQUIRE asks for it: then `requirement` has thrown. */
  readonly missing: boolean;
  /** `text`, and the reason for skipping when there is one. */
  title(text: string): string;
}

/** Each returns a sentence about what is missing, or nothing. */
const probes: { readonly [K in RequirementName]: () => string | undefined } = {
  root: () => (process.geteuid?.() === 0 ? undefined : "needs root"),
  "loop-devices": () =>
    writable("/dev/loop-control") && onPath("mke2fs") && onPath("curl")
      ? probes.root()
      : "needs root, loop devices, mke2fs and curl",
  cgroups: () => {
    if (process.geteuid?.() !== 0) return "cgroups need root";
    const v1 = ["cpu", "memory", "pids", "freezer"].map((name) => `/sys/fs/cgroup/${name}`);
    if (!existsSync("/sys/fs/cgroup/cgroup.controllers") && !v1.every((path) => existsSync(path))) {
      return "no cgroup hierarchy is mounted at /sys/fs/cgroup";
    }
    return writable("/sys/fs/cgroup/memory") || writable("/sys/fs/cgroup")
      ? undefined
      : "/sys/fs/cgroup is read-only";
  },
  docker: () => {
    const absent = ["dockerd", "containerd", "runc", "busybox"].filter((name) => !onPath(name));
    if (absent.length > 0) {
      return `${absent.join(", ")} missing; apt-get install docker.io busybox-static`;
    }
    return probes.cgroups();
  },
  "oci-runtimes": () =>
    ["crun", "runc", "perl", "tini-static", "s6-svscan"].every(onPath)
      ? probes.docker()
      : "crun, runc, tini or s6 missing; apt-get install crun runc tini s6",
  podman: () => (onPath("podman") ? probes.docker() : "Podman missing; apt-get install podman"),
  compose: () =>
    onPath("docker-compose") ? undefined : "Compose missing; conda-forge has it as docker-compose",
  "newer-caddy": () =>
    newerCaddy() ? undefined : "a newer Caddy missing; put conda-forge's at the end of the PATH",
  "oldest-node": () =>
    existsSync(`${process.env.RIMROCK_OLDEST_NODE}/node`)
      ? undefined
      : "Node 20 missing; set RIMROCK_OLDEST_NODE to its bin folder, as .ci/run does",
  pebble: () => (onPath("pebble") ? undefined : "Pebble missing; apt-get install pebble"),
  "django-app": () =>
    ["django", "psycopg2", "redis", "gunicorn"].every((name) =>
      existsSync(`/usr/lib/python3/dist-packages/${name}`),
    )
      ? (probes.docker() ?? probes.postgres() ?? probes.redis() ?? probes.proxies())
      : "Django missing; apt-get install python3-django python3-psycopg2 python3-redis gunicorn",
  qemu: () => {
    const tools = ["qemu-system-x86_64", "cpio", "busybox", "dpkg-deb", "apt-get"];
    const absent = tools.filter((name) => !onPath(name));
    if (process.arch !== "x64") return `the guest is x86-64, this machine is ${process.arch}`;
    return absent.length === 0
      ? undefined
      : `${absent.join(", ")} missing; apt-get install qemu-system-x86 cpio busybox-static`;
  },
  "debian-guest": () =>
    ["mmdebstrap", "mke2fs", "xz"].every(onPath)
      ? (probes.qemu() ?? probes["debian-packages"]() ?? probes.root() ?? probes.compose())
      : "mmdebstrap or its tools missing; apt-get install mmdebstrap e2fsprogs xz-utils",
  postgres: () =>
    postgresPrograms() ? undefined : "PostgreSQL missing; apt-get install postgresql",
  redis: () => (onPath("redis-server") ? undefined : "Redis missing; apt-get install redis-server"),
  "debian-packages": () => {
    const absent = ["apt-get", "dpkg-deb"].filter((name) => !onPath(name));
    if (absent.length > 0) return `${absent.join(", ")} missing`;
    const keys = "/usr/share/keyrings/debian-archive-keyring.gpg";
    return existsSync(keys) ? undefined : `${keys} missing; apt-get install debian-archive-keyring`;
  },
  "mesos-go": () =>
    onPath("go") && existsSync(`${MESOS_GO_PATH}/src/github.com/mesos/mesos-go`)
      ? undefined
      : "mesos-go or Go missing; apt-get install golang-go golang-github-mesos-mesos-go-dev",
  java: () =>
    onPath("javac") && onPath("mvn")
      ? undefined
      : "a JDK or Maven missing; apt-get install default-jdk-headless maven",
  cpp: () =>
    ["g++", "make", "curl-config"].every(onPath) &&
    existsSync("/usr/include/nlohmann") &&
    hasCmake()
      ? undefined
      : "C++ tools missing; install CMake 4.4, and apt-get install g++ make libcurl4-openssl-dev nlohmann-json3-dev",
  curl: () => (onPath("curl") ? undefined : "curl missing; apt-get install curl"),
  dig: () => (onPath("dig") ? undefined : "dig missing; apt-get install bind9-dnsutils"),
  git: () => (onPath("git") ? undefined : "git missing; apt-get install git"),
  openssl: () => (onPath("openssl") ? undefined : "openssl missing; apt-get install openssl"),
  perl: () => (onPath("perl") ? undefined : "perl missing; apt-get install perl-base"),
  "network-namespaces": () =>
    onPath("ip") ? probes.root() : "ip missing; apt-get install iproute2",
  "test-bed": () =>
    onPath("dnsmasq")
      ? (probes["network-namespaces"]() ?? probes.cgroups())
      : "dnsmasq missing; apt-get install dnsmasq-base",
  cni: () =>
    existsSync("/usr/lib/cni/bridge") && ["conntrack", "iptables", "busybox", "pgrep"].every(onPath)
      ? (probes["network-namespaces"]() ?? probes.cgroups())
      : "CNI's plugins or their tools missing; apt-get install containernetworking-plugins conntrack iptables busybox-static procps",
  wireguard: () =>
    ["wg", "wireguard-go", "tcpdump", "iperf3"].every(onPath)
      ? (probes.nftables() ?? probes["test-bed"]())
      : "WireGuard or its test tools missing; apt-get install wireguard-go wireguard-tools tcpdump iperf3",
  nftables: () => (onPath("nft") ? probes.cni() : "nft missing; apt-get install nftables"),
  "name-clients": () =>
    onPath("dig") && onPath("musl-gcc")
      ? undefined
      : "dig or musl-gcc missing; apt-get install bind9-dnsutils musl-tools",
  proxies: () => {
    const absent = ["haproxy", "nginx", "caddy"].filter((name) => !onPath(name));
    return absent.length === 0 ? undefined : `${absent.join(", ")} missing; apt-get install them`;
  },
  "server-tools": () =>
    onPath("logrotate") && onPath("systemd-analyze")
      ? (probes.proxies() ?? probes.curl() ?? probes.openssl())
      : "logrotate or systemd-analyze missing; apt-get install logrotate systemd",
  mpi: () => {
    const tools = ["mpicc", "mpirun"].flatMap((name) => [`${name}.openmpi`, `${name}.mpich`]);
    const absent = ["gcc", ...tools].filter((name) => !onPath(name));
    if (absent.length === 0) return undefined;
    return `${absent.join(", ")} missing; apt-get install gcc openmpi-bin libopenmpi-dev mpich libmpich-dev`;
  },
  "recent-mpi": () =>
    ["openmpi", "mpich"].every((it) =>
      existsSync(`${process.env.RIMROCK_RECENT_MPI}/${it}/bin/mpirun`),
    )
      ? undefined
      : "Open MPI 5 and MPICH 5 missing; install them below RIMROCK_RECENT_MPI, as .ci/run does",
  // The examples install what is missing, which a test must not do to a developer's machine.
  workloads: () => {
    const absent = ["etcd", "etcdctl", "hpcc", "patroni", "gcc", "micromamba"].filter(
      (name) => !onPath(name),
    );
    if (absent.length > 0) return `${absent.join(", ")} missing; see .ci/run`;
    return probes["network-namespaces"]() ?? probes.cgroups();
  },
  chromium: () =>
    existsSync("/usr/bin/chromium") ? undefined : "Chromium missing; apt-get install chromium",
  minio: () => (onPath("minio") ? undefined : "minio missing; conda-forge has it as minio-server"),
  restic: () => (onPath("restic") ? undefined : "restic missing; apt-get install restic"),
  "two-restics": () =>
    resticPrograms().length > 1
      ? undefined
      : "a second restic is missing; append conda-forge's to PATH",
  databases: () =>
    onPath("mariadb-install-db") && onPath("sqlite3")
      ? probes.postgres()
      : "MariaDB or SQLite missing; apt-get install mariadb-server sqlite3",
  python: () => (onPath("python3") ? undefined : "python3 missing; apt-get install python3"),
  "python-venv": () =>
    spawnSync("python3", ["-c", "import ensurepip"]).status === 0
      ? undefined
      : "Python's venv missing; apt-get install python3-venv",
  "python-marathon": () =>
    existsSync("/usr/lib/python3/dist-packages/marathon")
      ? undefined
      : "Marathon's client missing; apt-get install python3-marathon",
  python2: () =>
    python2Program() ? undefined : "Python 2.7 missing; set RIMROCK_PYTHON2 to it, as .ci/run does",
  // The simulated controllers listen on IPMI's own port.
  ipmi: () =>
    onPath("ipmitool") && onPath("ipmi_sim")
      ? (probes.root() ?? probes.minio())
      : "ipmitool or ipmi_sim missing; apt-get install ipmitool openipmi",
  wakeonlan: () =>
    onPath("wakeonlan") ? undefined : "wakeonlan missing; apt-get install wakeonlan",
  moto: () =>
    ["aws", "moto_server"].every((name) => existsSync(`${process.env.RIMROCK_MOTO}/bin/${name}`))
      ? (probes.minio() ?? probes.curl())
      : "the AWS CLI and moto missing; set RIMROCK_MOTO to a venv, as .ci/run does",
  "cloud-init": () =>
    existsSync(`${process.env.RIMROCK_CLOUD_INIT}/usr/bin/cloud-init`)
      ? probes.curl()
      : "cloud-init missing; unpack its package into RIMROCK_CLOUD_INIT, as .ci/run does",
  slurm: () =>
    ["munged", "slurmctld", "slurmd", "sbatch"].every(onPath)
      ? undefined
      : "Slurm missing; apt-get install munge slurmctld slurmd slurm-client",
  "slurm-clients": () =>
    existsSync(`${process.env.RIMROCK_SLURM_CLIENTS}/bin/snakemake`)
      ? undefined
      : "submitit, Dask and Snakemake missing; set RIMROCK_SLURM_CLIENTS to a venv, as .ci/run does",
  prometheus: () =>
    onPath("prometheus") && onPath("promtool")
      ? undefined
      : "Prometheus missing; apt-get install prometheus",
  archivers: () => {
    const absent = ["bzip2", "xz", "zip", "unzip", "zstd"].filter((name) => !onPath(name));
    if (absent.length === 0) return undefined;
    return `${absent.join(", ")} missing; apt-get install bzip2 xz-utils zip unzip zstd`;
  },
  "image-tools": () => {
    const absent = ["skopeo", "umoci", "docker-registry", "zstd"].filter((name) => !onPath(name));
    if (absent.length > 0) return `${absent.join(", ")} missing; apt-get install them`;
    return probes.root();
  },
};

/** Throws, with the reason, when the need is not met and RIMROCK_REQUIRE demands it. */
export function requirement(name: RequirementName): Requirement {
  const why = probes[name]();
  if (why !== undefined && isDemanded(name, process.env.RIMROCK_REQUIRE ?? "")) {
    throw new Error(`RIMROCK_REQUIRE demands '${name}', but this machine has it not: ${why}`);
  }
  return {
    missing: why !== undefined,
    title: (text) => (why === undefined ? text : `${text} (skipped: ${why})`),
  };
}

/** `demand`: "all", or names separated by commas. */
export function isDemanded(name: RequirementName, demand: string): boolean {
  const demanded = demand.split(",").map((word) => word.trim());
  return demanded.includes("all") || demanded.includes(name);
}

/** The folder of the newest server. Debian keeps it off the PATH. */
export function postgresPrograms(): string | undefined {
  const root = "/usr/lib/postgresql";
  const folders = existsSync(root)
    ? readdirSync(root).map((version) => `${root}/${version}/bin`)
    : [];
  return folders.findLast((folder) => existsSync(`${folder}/initdb`));
}

/** A Python 2.7 with pip. Debian no longer has one. */
export function python2Program(): string | undefined {
  const path = process.env.RIMROCK_PYTHON2;
  return path && existsSync(path) ? path : undefined;
}

/** One that is not Debian's. */
export function newerCaddy(): string | undefined {
  const paths = (process.env.PATH ?? "").split(":").map((folder) => `${folder}/caddy`);
  return paths.findLast((path) => !/^(\/usr)?\/bin\//.test(path) && existsSync(path));
}

function hasCmake(): boolean {
  const [version = ""] = /\d+\.\d+/.exec(String(spawnSync("cmake", ["--version"]).stdout)) ?? [];
  return version.localeCompare("4.4", "en", { numeric: true }) >= 0;
}

function writable(path: string): boolean {
  try {
    accessSync(path, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

function onPath(name: string): boolean {
  const directories = (process.env.PATH ?? "").split(":");
  return [...directories, "/usr/sbin", "/sbin"].some((directory) =>
    existsSync(`${directory}/${name}`),
  );
}

/** In CI, Debian's old release and conda-forge's recent one. */
export function resticPrograms(): readonly string[] {
  const paths = (process.env.PATH ?? "").split(":").map((folder) => `${folder}/restic`);
  return [...new Set(paths.filter(existsSync).map((path) => realpathSync(path)))];
}
