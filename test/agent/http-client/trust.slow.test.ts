/** Which servers the SDK's transport trusts. Node reads some settings only when it starts. */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import { join } from "node:path";
import { buildSync } from "esbuild";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { NO_PROXIES } from "../../compat/outward/cases.ts";
import { endEverything, newFolder, startProcess, succeed } from "../../e2e/harness.ts";
import { requirement } from "../../support/require.ts";

const openssl = requirement("openssl");
const folder = newFolder();

/** `twin` has the name of `root`, and another key. */
const CERTIFICATES = `
key='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
for name in root other twin; do
  openssl req -x509 $key -keyout $name.key -out $name.pem -subj /CN=$(echo $name | sed s/twin/root/)
done
sign() {
  echo "$3" >extensions
  openssl req $key -keyout $1.key -subj /CN=$1 |
    openssl x509 -req -CA $2.pem -CAkey $2.key -CAcreateserial -out $1.pem -extfile extensions -days $4
}
sign issuing root basicConstraints=critical,CA:true 2
sign localhost issuing subjectAltName=DNS:localhost 2
sign elsewhere issuing subjectAltName=DNS:elsewhere.test 2
# Newer versions of openssl reject a negative lifetime.
sign expired issuing subjectAltName=DNS:localhost 0; sleep 1
mkdir hashed; cp root.pem hashed/$(openssl x509 -hash -noout -in root.pem).0
printf -- '-----BEGIN CERTIFICATE-----\\nbroken\\n' >corrupt.pem`;

/** Posts from memory, and then a stream on a second connection. Prints what became of each. */
const PROBE = `
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { openTransport } from "./transport.ts";
const [url, ca, hostBundle] = process.argv.slice(2);
const read = fs.readFileSync;
const isBundle = (path) => path === "/etc/ssl/certs/ca-certificates.crt";
let bundleReads = 0;
fs.readFileSync = (path, ...rest) =>
  read(isBundle(path) ? (bundleReads++, hostBundle || "other.pem") : path, ...rest);
syncBuiltinESMExports();
if (process.env.BUILD) Object.defineProperty(process, "config", { value: [process.env.BUILD] });
const transport = openTransport(ca || undefined);
const outcomes = [];
for (const body of ["in memory", new Blob(["streamed"]).stream()]) {
  const init = { method: "POST", body, redirect: "manual", duplex: "half" };
  const sending = transport.send(transport.newRequest(url, init), AbortSignal.timeout(60_000));
  outcomes.push(await sending.then(({ status }) => status, ({ code }) => code));
}
console.log(JSON.stringify({ outcomes, bundleReads }));
process.exit();`;

beforeAll(() => {
  if (openssl.missing) return;
  execFileSync("sh", ["-ec", CERTIFICATES], { cwd: folder, stdio: "pipe" });
  buildSync({
    stdin: { contents: PROBE, resolveDir: join(import.meta.dirname, "../../../agent/http-client") },
    banner: { js: 'const require = process.getBuiltinModule("module").createRequire("/");' },
    ...{ bundle: true, platform: "node", format: "esm", outfile: join(folder, "probe.mjs") },
  });
});
afterAll(endEverything);

interface Case {
  readonly ca?: string;
  /** Stands in for the host's bundle. */
  readonly host?: string;
  readonly env?: Readonly<Record<string, string>>;
  readonly flags?: readonly string[];
  readonly server?: string;
  /** The server reads each request, and then drops the connection. */
  readonly drops?: boolean;
}

async function post({
  ca = "",
  host = "",
  env,
  flags = [],
  server: name = "localhost",
  drops,
}: Case) {
  const read = (file: string): string => readFileSync(join(folder, file), "utf8");
  const seen = { bodies: [] as string[], connections: 0 };
  const identity = { key: read(`${name}.key`), cert: read(`${name}.pem`) + read("issuing.pem") };
  const server = createServer(identity, async (request, response) => {
    seen.bodies.push(Buffer.concat(await request.toArray()).toString());
    if (drops) request.socket.destroy();
    else response.writeHead(204, { Connection: "close" }).end();
  });
  server.on("connection", () => seen.connections++);
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  const unset = { NODE_EXTRA_CA_CERTS: "", SSL_CERT_FILE: "", SSL_CERT_DIR: "", NODE_OPTIONS: "" };
  const args = [...flags, "probe.mjs", `https://localhost:${server.address().port}/`, ca, host];
  const options = { cwd: folder, env: { ...NO_PROXIES, ...unset, ...env } };
  const { out } = await succeed(startProcess(process.execPath, args, options));
  return { ...JSON.parse(out[0]), ...seen };
}

const EACH_ONCE = { outcomes: [204, 204], bodies: ["in memory", "streamed"] };
const UNKNOWN = "UNABLE_TO_GET_ISSUER_CERT_LOCALLY";
const HASHED = { SSL_CERT_DIR: "hashed", SSL_CERT_FILE: "other.pem" };

describe.skipIf(openssl.missing)(openssl.title("certificates"), () => {
  test.each<Case>([
    { ca: "root.pem" },
    { ca: "issuing.pem" },
    // These are in Node's default store, as its public roots are.
    { env: { NODE_EXTRA_CA_CERTS: "root.pem" } },
  ])("%j is trusted at the first handshake, without the host's bundle", async (each) => {
    expect(await post(each)).toEqual({ ...EACH_ONCE, connections: 2, bundleReads: 0 });
  });

  test.each<Case>([
    { host: "root.pem" },
    { host: "issuing.pem" },
    { env: { SSL_CERT_FILE: "root.pem" } },
    { env: { SSL_CERT_FILE: "issuing.pem" } },
    { env: { NODE_EXTRA_CA_CERTS: "issuing.pem" } },
    { env: { NODE_EXTRA_CA_CERTS: "root.pem", SSL_CERT_FILE: "corrupt.pem" }, ca: "other.pem" },
    { ca: "other.pem", host: "root.pem" },
    { ca: "twin.pem", host: "issuing.pem" },
  ])("%j is trusted after one more handshake, and no request is sent twice", async (each) => {
    expect(await post(each)).toMatchObject({ ...EACH_ONCE, connections: 3 });
  });

  test.each([
    { BUILD: "NODE_OPENSSL_CERT_STORE" },
    { BUILD: "openssl_system_ca_path" },
    { NODE_USE_SYSTEM_CA: "1" },
  ])("the default store of a Node with %j is not used", async (env) => {
    const result = await post({ env: { ...env, NODE_EXTRA_CA_CERTS: "root.pem" } });
    expect(result).toEqual({ ...EACH_ONCE, connections: 2, bundleReads: 1 });
  });

  test.each<Case & { readonly code?: string }>([
    {},
    { ca: "other.pem" },
    { host: "root.pem", env: { SSL_CERT_FILE: "other.pem" } },
    { ca: "root.pem", server: "elsewhere", code: "ERR_TLS_CERT_ALTNAME_INVALID" },
    { ca: "root.pem", server: "expired", code: "CERT_HAS_EXPIRED" },
    // Settings that add to Node's default store do not add to ours.
    { env: HASHED },
    { env: HASHED, flags: ["--use-openssl-ca"] },
    { env: { ...HASHED, NODE_OPTIONS: "--use-openssl-ca" } },
    { env: { ...HASHED, NODE_USE_SYSTEM_CA: "1" } },
  ])("%j is refused, and the server gets no request", async ({ code = UNKNOWN, ...each }) => {
    expect(await post(each)).toMatchObject({ outcomes: [code, code], bodies: [] });
  });

  test.each<Case>([{ ca: "root.pem" }, { env: { NODE_TLS_REJECT_UNAUTHORIZED: "0" } }])(
    "with %j, a request whose connection breaks is not sent again",
    async (each) => {
      const outcomes = ["ECONNRESET", "ECONNRESET"];
      const result = await post({ ...each, drops: true });
      expect(result).toMatchObject({ ...EACH_ONCE, outcomes, connections: 2 });
    },
  );
});
