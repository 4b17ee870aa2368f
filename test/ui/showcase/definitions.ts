/** What the showcase runs. Except for `batch`, the tasks ask for resources but mostly sleep. */

const logs = (line: string): string =>
  `n=0; while :; do n=$((n+1)); echo "$(date +%T) ${line}"; sleep 15; done`;

/** Answers HTTP, and uses a little CPU and memory in slow waves, so that charts have a shape. */
const SERVER = `import http.server, math, os, threading, time
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200); self.end_headers(); self.wfile.write(b"ok")
server = http.server.HTTPServer(("127.0.0.1", int(os.environ["PORT0"])), Handler)
threading.Thread(target=server.serve_forever, args=(5,), daemon=True).start()
while True:
    wave = 1 + math.sin(time.time() / 150)
    cache = b"x" * (int(int(os.environ["CACHE_MB"]) * (1 + wave / 8)) << 20)
    end = time.process_time() + 0.1 * wave
    while time.process_time() < end: pass
    time.sleep(20)
`;
const server = {
  kind: "service",
  command: "exec python3 server.py",
  files: [{ name: "server.py", base64: Buffer.from(SERVER).toString("base64") }],
};
const check = { intervalSeconds: 10, timeoutSeconds: 9, maxConsecutiveFailures: 0 };

export const web = (release: string, mem: string): object => ({
  ...server,
  name: "/shop/web",
  role: "shop",
  cpus: 2,
  mem,
  ports: ["http"],
  env: { RELEASE: release, CACHE_MB: "60", SESSION_KEY: { secret: "shop/session-key" } },
  healthChecks: [{ ...check, protocol: "MESOS_HTTP", path: "/healthz" }],
  labels: { team: "storefront" },
  rimrock: {
    hosts: ["shop.example.com"],
    pool: { min: 2, max: 8, perInstance: 100, idleSeconds: 60 },
  },
});

export const SERVICES: readonly object[] = [
  {
    ...server,
    name: "/shop/db",
    role: "shop",
    cpus: 4,
    mem: "1G",
    ports: ["postgres"],
    env: { CACHE_MB: "200", POSTGRES_PASSWORD: { secret: "shop/db-password" } },
    volumes: [{ name: "data", size: "20G" }],
    healthChecks: [{ ...check, protocol: "MESOS_TCP" }],
  },
  {
    kind: "service",
    name: "/search/index",
    role: "search",
    instances: 3,
    cpus: 4,
    mem: "24G",
    ports: ["http", "transport"],
    command: logs("merged segment $n"),
    volumes: [{ name: "shards", size: "50G" }],
    rimrock: { set: {} },
  },
  {
    kind: "service",
    name: "/ops/wiki",
    role: "ops",
    cpus: 0.25,
    mem: "512M",
    command: logs("saved page $n"),
    volumes: [{ name: "pages", size: "5G" }],
  },
  {
    kind: "service",
    name: "/ops/node-exporter",
    role: "ops",
    cpus: 0.25,
    mem: "128M",
    ports: [],
    command: logs("scraped 412 series"),
    rimrock: { everyAgent: true },
  },
];

/** Crashes until the file `ready` exists. */
export const checkout = (ready: string): object => ({
  kind: "service",
  name: "/shop/checkout",
  role: "shop",
  instances: 2,
  cpus: 2,
  mem: "8G",
  ports: ["grpc"],
  backoffSeconds: 5,
  env: { PAYMENT_KEY: { secret: "shop/payment-key" }, READY: ready },
  command: `test -e "$READY" || { sleep 4; echo 'database refused the connection' >&2; exit 1; }
${logs("order $n paid")}`,
});

export const TROUBLED_SERVICES: readonly object[] = [
  {
    kind: "service",
    name: "/search/ranker",
    role: "search",
    cpus: 1,
    mem: "4G",
    backoffSeconds: 90,
    command: "echo loading model; sleep 8; echo 'fatal: ranker-v7.bin is truncated' >&2; exit 2",
  },
  {
    kind: "service",
    name: "/search/embeddings",
    role: "search",
    cpus: 2,
    mem: "8G",
    command: logs("embedded batch $n"),
    constraints: [["accelerator", "IS", "a100"]],
    rimrock: { deadlineSeconds: 0 },
  },
];

const job = (name: string, role: string, command: string, more: object): object => ({
  kind: "job",
  name,
  role,
  command,
  cpus: 0.5,
  mem: "1G",
  timeLimitSeconds: 300,
  ...more,
});

export const JOBS: readonly object[] = [
  job("db-backup", "ops", "sleep 25; echo uploaded 1.8 GB", {
    schedule: "*/5 * * * *",
    description: "Dumps the shop's database to object storage.",
    env: { PGPASSWORD: { secret: "shop/db-password" } },
  }),
  job("renew-certificates", "ops", "sleep 3; echo 'DNS challenge timed out' >&2; exit 1", {
    schedule: "*/4 * * * *",
    owner: "ops@example.com",
  }),
  job("weekly-report", "shop", "sleep 20", {
    schedule: { cron: "0 6 * * MON", zone: "America/New_York" },
  }),
  job("export-orders", "shop", "sleep 20; echo 18204 orders", { schedule: "*/6 * * * *" }),
  job("build-features", "search", "sleep 30", { parents: ["export-orders"] }),
  job("update-catalog", "search", "sleep 15", { parents: ["export-orders"] }),
  job("reindex", "search", "sleep 40", { parents: ["build-features", "update-catalog"] }),
];

/** Small services and jobs of the teams `shop` and `ml` that never fail. */
export const HEALTHY: readonly object[] = [
  ...["shop/web", "shop/checkout", "ml/model-api", "ml/notebooks"].map((name) => ({
    kind: "service",
    name: `/${name}`,
    role: name.split("/")[0],
    instances: 2,
    cpus: 0.025,
    mem: "32M",
    command: logs("served request $n"),
  })),
  ...[
    job("db-backup", "shop", "sleep 5", { schedule: "*/10 * * * *" }),
    job("export-orders", "shop", "sleep 5", { schedule: "*/6 * * * *" }),
    job("build-features", "ml", "sleep 5", { parents: ["export-orders"] }),
  ].map((each) => ({ ...each, cpus: 0.15, mem: "64M" })),
];

/** Arguments of `rimrock run`. */
const run = (flags: string, command: string): string[] => [...flags.split(" "), command];

export const FIRST_RUNS: readonly string[][] = [
  run(
    "--name train-ranker --role ml --gang 4 --per-agent 1 --cpus 8 --mem 32G --limit 2h",
    'for n in $(seq 230); do echo "step $n of 230"; sleep 30; done',
  ),
  run(
    "--name migrate-schema --role shop --cpus 0.5 --mem 512M --limit 5m",
    "echo applied 3 migrations",
  ),
  run(
    "--name resize-images --role shop --instances 12 --parallel 4 --cpus 0.5 --mem 1G --limit 5m",
    `sleep 2; [ $((RIMROCK_RUN_INSTANCE % 5)) != 0 ] || { echo 'not a JPEG file' >&2; exit 1; }`,
  ),
  run(
    "--name sweep --role ml --instances 400 --parallel 6 --cpus 2 --mem 8G --limit 10m",
    `n=$RIMROCK_RUN_INSTANCE; sleep $((n < 20 ? 5 : 90 + n * 37 % 120))
[ $((n % 9)) != 4 ] || { echo 'loss is NaN' >&2; exit 3; }`,
  ),
];

export const QUEUED_RUNS: readonly string[][] = [
  run("--name train-llm --role ml --gang 2 --cpus 14 --mem 48G --limit 4h", "sleep 14000"),
  run("--name release-build --role ci --cpus 24 --mem 32G --limit 45m", "sleep 2400"),
];

/** Fills its memory, and computes for 50 to 80 s. */
const COMPUTE = `import os, time
data = b"x" * (400 << 20)
end = time.time() + 50 + int(os.environ["RIMROCK_RUN_INSTANCE"]) * 37 % 30
while time.time() < end: pass`;

/** Really uses what it asks for, but yields to the machine's other programs. */
export const batch = (name: string, role: string, instances: number): string[] =>
  run(
    `--name ${name} --role ${role} --instances ${instances} --cpus 0.15 --mem 448M --limit 5m`,
    `echo 19 >/proc/self/autogroup; exec nice -n 19 python3 -c '${COMPUTE}'`,
  );

export const tests = (build: number): string[] =>
  run(
    `--name test-${build} --role ci --instances ${4 + (build % 4) * 2} --cpus 2 --mem 4G --limit 9m`,
    "sleep $((100 + RIMROCK_RUN_INSTANCE * 15))",
  );
