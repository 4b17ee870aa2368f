/** Debian's ACME test server on the machine `control`. It really validates, at first at `node`. */
import { copyFileSync } from "node:fs";
import { request } from "node:https";
import { text } from "node:stream/consumers";
import { newFolder, says, textOf } from "../e2e/harness.ts";
import { makeAuthority } from "../support/authority.ts";
import { newerCaddy } from "../support/require.ts";
import { type Machine, PATH } from "../workloads/machine.ts";
import type { TestBed } from "./bed.ts";

const NAME = "acme.example.test";
export const ACME_FLAGS = `--acme --email ops@example.test --acme-directory https://${NAME}:14000/dir --program caddy`;

/** `ca` is the root of the certificates that it issues. */
export async function startPebble(
  { control, nodes }: TestBed,
  node: Machine,
  { lifeSeconds = 86_400 },
) {
  const own = makeAuthority(newFolder(), NAME);
  const pebble = {
    listenAddress: ":14000",
    managementListenAddress: "127.0.0.1:15000",
    certificate: "/run/pebble.pem",
    privateKey: "/run/pebble.pem",
    httpPort: 80,
    tlsPort: 443,
    certificateValidityPeriod: lifeSeconds,
  };
  control.write("/run/pebble.pem", own.cert + own.key);
  control.write("/run/pebble.json", JSON.stringify({ pebble }));
  for (const each of nodes) {
    each.write("/etc/ssl/certs/ca-certificates.crt", own.ca);
    await each.sh(`echo ${control.address} ${NAME} >>/etc/hosts`);
  }
  const dns = ["pebble-challtestsrv", `-defaultIPv4=${node.address}`, "-defaultIPv6="];
  await says(
    control.start([...dns, "-http01=", "-https01=", "-tlsalpn01="], { PATH }),
    /management/,
  );
  const argv = ["pebble", "-config=/run/pebble.json", "-dnsserver=127.0.0.1:8053"];
  const server = control.start(argv, {
    PATH,
    PEBBLE_VA_NOSLEEP: "1",
    PEBBLE_WFE_NONCEREJECT: "0",
    PEBBLE_AUTHZREUSE: "0",
  });
  await says(server, /ACME directory available/);
  const ca = await control.sh(
    "curl -sfk --retry 5 --retry-all-errors https://127.0.0.1:15000/roots/0",
  );
  const validateAt = ({ address }: Machine) =>
    control.sh(`curl -sf -d '{"ip":"${address}"}' 127.0.0.1:8055/set-default-ipv4`);
  const issued = () => textOf(server).split("Issued certificate serial").length - 1;
  return { server, ca, validateAt, issued };
}

/** Puts a Caddy at /run/caddy on each machine. */
export function installCaddys({ nodes }: TestBed, { newerOn }: { newerOn: Machine }): void {
  for (const node of nodes)
    copyFileSync(
      node === newerOn ? String(newerCaddy()) : "/usr/bin/caddy",
      node.pathOf("/run/caddy"),
    );
}

/** Verifies the certificate, and never retries. */
export function askSecurely(port: number, host: string, options: object) {
  return new Promise<{ answer: string; serial?: string }>((resolve, reject) => {
    const target = { host: "127.0.0.1", port, servername: host, headers: { host }, agent: false };
    request({ ...target, ...options }, (response) => {
      const serial = response.socket.getPeerCertificate().serialNumber;
      text(response).then(
        (body) => resolve({ answer: `${response.statusCode} ${body}`, serial }),
        reject,
      );
    })
      .on("error", reject)
      .end();
  }).catch((error) => ({ answer: String(error), serial: undefined }));
}
