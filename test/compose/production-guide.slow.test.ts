/**
 * The files and commands of docs/guides/production.md and routine.md, read from the pages.
 *
 * The machines cannot reach the internet, so these have stand-ins:
 * - systemd: SYSTEMCTL runs the units' own command lines, as root.
 * - npm and apt-get install nothing: the machines have this checkout and this host's packages.
 * - ssh, scp and sudo: the machine `control` is both the user's computer and the server.
 * - Public DNS is /etc/hosts, Let's Encrypt is Pebble, the bucket is MinIO, and Slack is RECEIVER,
 *   whose local address RIMROCK_HOOK_ALLOW admits.
 * - Docker Hub: the images of Python and Redis are made from Debian's programs, and Caddy is
 *   Debian's own.
 */
import { execFileSync } from "node:child_process";
import { copyFileSync, readFileSync } from "node:fs";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { ROOT, says, textOf } from "../e2e/harness.ts";
import { codeBlocks } from "../e2e/page.ts";
import { TestBed } from "../network/bed.ts";
import { startPebble } from "../network/pebble.ts";
import { requirement } from "../support/require.ts";
import { type Machine, PATH } from "../workloads/machine.ts";
import { startDocker } from "./laptop.ts";

const ACME = "https://acme.example.test:14000/dir";
const AUTHORITIES = "/etc/ssl/certs/ca-certificates.crt";
const SETUP = "/usr/local/lib/node_modules/rimrock/docs/self-hosting/setup";
const WORK = "/var/lib/rimrock-agent";
const KEY = "only-for-tests";
const ENV = {
  PATH: `/run/stand-ins:${PATH}`,
  HOME: "/srv",
  XDG_CONFIG_HOME: "/srv/.config",
  NODE_EXTRA_CA_CERTS: AUTHORITIES,
  RIMROCK_HOOK_ALLOW: "http,127.0.0.1",
};

const SYSTEMCTL = `value() { sed -n "s/^$1=-*//p" /etc/systemd/system/$unit; }
start() {
  unit=$1; set -a; [ ! -e "$(value EnvironmentFile)" ] || . "$(value EnvironmentFile)"
  sh -c "$(value ExecStart); exit" >/run/$unit.log 2>&1 </dev/null &
  MAINPID=$!; echo $MAINPID >/run/$unit.pid; sh -c "$(value ExecStartPost)"
}
case $* in
  "enable --now rimrock-server.service "*) [ -e /run/$3.pid ] || start $3 ;;
  "restart rimrock-server")
    pid=$(cat /run/$2.service.pid); pkill -P $pid
    while pgrep -P $pid >/dev/null; do sleep 1; done; start $2.service
    curl -fsS --retry 60 --retry-delay 1 --retry-all-errors https://rimrock.example.com/health >/run/curl.log 2>&1 ;;
  # Without this directory, the agent does not ask systemd for a cgroup.
  "restart rimrock-agent.service") rmdir /run/systemd/system; start $2 ;;
  "reload-or-restart caddy")
    caddy reload --config /etc/caddy/Caddyfile 2>/dev/null ||
      caddy start --config /etc/caddy/Caddyfile >/run/caddy.log 2>&1 </dev/null
    curl -fsS --retry 20 --retry-delay 1 --retry-all-errors https://rimrock.example.com/health >/run/curl.log 2>&1 ;;
  "is-active --quiet "*) until grep -q "registered as" /run/$3.log; do kill -0 $(cat /run/$3.pid); sleep 1; done ;;
  daemon-reload | "enable --quiet "*) ;;
  *) echo "no stand-in for systemctl $*" >&2; exit 1 ;;
esac`;
const STAND_INS = {
  systemctl: SYSTEMCTL,
  npm: "",
  "apt-get": "",
  scp: "",
  ssh: 'shift; exec "$@"',
  sudo: 'exec "$@"',
};
const MAKE_IMAGE = `mkdir -p /run/image/bin; cd /run/image; python=$(readlink -f /usr/bin/python3)
tar -c --exclude 'config-3*' --exclude __pycache__ /usr/bin/redis-* /usr/bin/python3 $python \\
  /usr/lib/$(basename $python) /etc/passwd /etc/group 2>/dev/null | tar -x
ldd usr/bin/* 2>/dev/null | grep -o '[[:space:]]/[^ ]*' | sort -u | xargs cp -L --parents -t .
cp "$(which busybox)" bin/sh; tar -c . | docker import - python:3.15-slim`;
const RECEIVER = `http.createServer((request, response) => {
  request.on("data", (body) => console.log(String(body))).on("end", () => response.end("ok"));
}).listen(8099, () => console.log("listening"))`;

const substitute = (text: string): string =>
  text
    .replace("https://ACCOUNT.r2.cloudflarestorage.com", "http://10.77.0.1:9000")
    .replace("ACCESS_KEY_ID:SECRET_ACCESS_KEY", `${KEY}:${KEY}`)
    .replace("image: redis:7", "build: /srv/redis")
    .replace("--acme ", `--acme --acme-directory ${ACME} --program caddy `)
    // The machines already have Node, and cannot download it.
    .replace(/^curl .*nodejs\.org.*\n/m, "")
    // What the user types at a prompt.
    .replace(/^rimrock secret set/gm, `printf ${KEY} | $&`)
    .replace(/^rimrock hook create/gm, "echo http://127.0.0.1:8099/ | $&");

/** `…` stands for any text in a line, or for any lines. Columns may be wider. */
function patternOf(sample: string): RegExp {
  const lines = sample
    .trimEnd()
    .split("\n")
    .map((line) => {
      if (line.trim() === "…") return "(?:.*\\n)*?";
      const escaped = line.replace(/[$()*+.?[\\\]^{|}]/g, "\\$&");
      return `${escaped.replaceAll("…", ".*").replace(/ +/g, " +")} *\\n`;
    });
  return RegExp(`^${lines.join("")}$`);
}

const needs = (
  [
    "test-bed",
    "compose",
    "django-app",
    "wireguard",
    "pebble",
    "proxies",
    "minio",
    "restic",
  ] as const
).map(requirement);
const title = needs.reduce((text, need) => need.title(text), "the production guide");

describe.skipIf(needs.some(({ missing }) => missing))(title, { timeout: 600_000 }, () => {
  const bed = new TestBed({ reboots: true });
  const { control, nodes } = bed;
  const machines = [control, ...nodes];
  const places = {
    "# On your computer": [control],
    "# On the server, as root": [control],
    "# On each machine": nodes,
    "# On the retired machine": [nodes[0]],
    "# In CI": [control],
  };
  let receiver: ReturnType<Machine["start"]>;
  const run = async (machine: Machine, script: string): Promise<string> =>
    `${await machine.sh(`exec 2>&1; cd /srv/app\ntrap '[ $? = 0 ] || tail -n 5 /run/*.log' EXIT\n${script}`, ENV)}\n`;

  beforeAll(async () => {
    await bed.openMachines();
    const [{ ca }] = await Promise.all([startPebble(bed, nodes[0], {}), startDocker(control)]);
    const authorities = `${readFileSync(nodes[0].pathOf(AUTHORITIES), "utf8")}${ca}\n`;
    for (const machine of machines) {
      machine.write(AUTHORITIES, authorities);
      for (const [name, script] of Object.entries(STAND_INS))
        machine.write(`/run/stand-ins/${name}`, `#!/bin/sh -e\n${script}\n`, 0o755);
      await machine.sh(`mkdir -p /srv/app /run/systemd/system /etc/systemd/system/multi-user.target.wants
        echo ${control.address} rimrock.example.com acme.example.test >>/etc/hosts
        echo ${nodes[1].address} shop.example.com >>/etc/hosts`);
    }
    // Images need a work directory that is not on an overlay.
    for (const node of nodes)
      await node.sh(`mkdir -p ${WORK}; mount --bind ${bed.diskOf(node)} ${WORK}`);
    control.write("/etc/caddy/Caddyfile", `{\nacme_ca ${ACME}\n}\n`);
    control.write(
      "/srv/redis/Dockerfile",
      'FROM python:3.15-slim\nWORKDIR /data\nENTRYPOINT ["sh", "-c", "exec $0 $@ --protected-mode no"]\n',
    );
    await control.sh(`${MAKE_IMAGE}; iptables -P FORWARD ACCEPT; rmdir /run/systemd/system
      mkdir -p /usr/local/lib/node_modules; ln -sT "${ROOT}" /usr/local/lib/node_modules/rimrock
      curl -sf -d '{"host":"rimrock.example.com","addresses":["${control.address}"]}' 127.0.0.1:8055/add-a`);
    copyFileSync(String(execFileSync("which", ["minio"])).trim(), control.pathOf("/run/minio"));
    const login = { MINIO_ROOT_USER: KEY, MINIO_ROOT_PASSWORD: KEY, HOME: "/srv" };
    control.start(["/run/minio", "server", "/srv/minio"], { ...login, MINIO_UPDATE: "off" });
    await control.sh(`curl -fs --retry 60 --retry-delay 1 --retry-all-errors -X PUT -u ${KEY}:${KEY} \
      --aws-sigv4 aws:amz:us-east-1:s3 -H x-amz-content-sha256:UNSIGNED-PAYLOAD 127.0.0.1:9000/logs`);
    receiver = control.start([process.execPath, "-e", RECEIVER]);
    await says(receiver, /listening/);
  }, 600_000);
  afterAll(() => bed.close());

  test("its commands succeed, and print what the page shows", async () => {
    let [token, output] = ["", ""];
    for (const { language, text } of codeBlocks("docs/guides/production.md")) {
      const [heading = ""] = text.split("\n");
      if (language === "text") expect.soft(output).toMatch(patternOf(text));
      else if (language !== "sh") control.write(`/srv/app/${heading.slice(2)}`, substitute(text));
      else {
        const script = substitute(text).replace("TOKEN", token);
        [output] = await Promise.all(places[heading].map((machine) => run(machine, script)));
        token ||= /--join (\S+)/.exec(output)?.[1] ?? "";
      }
    }
    expect(textOf(receiver)).toMatch(/"text":.*test/i);
  });

  test("the commands of routine.md succeed, and the app keeps its data", async () => {
    const visit = async () =>
      Number(
        /\d+/.exec(
          await run(
            control,
            "curl -fs --retry 30 --retry-all-errors --retry-delay 1 https://shop.example.com",
          ),
        ),
      );
    // The database is on the machine that is retired.
    await run(control, "rimrock volume move /shop/db --agent node1");
    await control.sh("mkdir -p /root");
    let visits = await visit();
    // A router reports its counts once a minute.
    await run(
      control,
      "for _ in $(seq 45); do rimrock service show /shop/web | grep -q p95 && break; sleep 2; done",
    );
    for (const { text } of codeBlocks("docs/guides/routine.md")) {
      const [heading = ""] = text.split("\n");
      const ci = "export RIMROCK_TOKEN=$(cat ci-token); echo '# changed' >>app.py\n";
      const output = await run(places[heading][0], (heading === "# In CI" ? ci : "") + text);
      if (heading === "# In CI")
        expect(await run(control, "rimrock service versions /shop/web")).toMatch(/ ci\b/);
      if (text.includes("--since")) expect(output).toContain("Ready to accept connections");
      if (text.includes("service show")) expect(output).toMatch(/\d+ requests?, \d+ errors?/);
      if (text.includes("--uninstall")) expect(output).toMatch(/only copy.*\n.*volumes\/roles/);
      const next = await visit();
      expect(next, text).toBeGreaterThan(visits);
      visits = next;
    }
    await expect(
      run(control, "RIMROCK_TOKEN=$(cat ci-token) rimrock service list"),
    ).rejects.toThrow(/token/);
    expect(await control.sh("find /srv/minio/logs -name stdout")).toContain("shop");
    // The backup needs the stored secrets, and the machines' keys.
    await run(control, "rimrock volume backup /shop/db; rimrock hook test ops");
  });

  test("a second setup keeps the passphrase and the settings, and rejects bad arguments", async () => {
    const files = () => control.sh("cat /etc/rimrock-server/* /etc/caddy/Caddyfile");
    await control.sh("echo '# mine' >>/etc/rimrock-server/server.env");
    const before = await files();
    await run(control, `${SETUP} rimrock.example.com --caddy`);
    await expect(run(control, `${SETUP} other.example.com`)).rejects.toThrow(
      /another RIMROCK_HOSTNAME/,
    );
    await expect(run(control, `${SETUP} https://a`)).rejects.toThrow(/is not a hostname/);
    await expect(run(control, `${SETUP} a --nginx`)).rejects.toThrow(/usage/);
    expect(await files()).toBe(before);
  });
});
