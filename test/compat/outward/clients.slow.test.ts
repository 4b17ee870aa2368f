/**
 * Holds every client to cases.json. `PROBE choose URL` prints the proxy without connecting, and
 * `PROBE post URL` sends a request.
 */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer as createPlainServer } from "node:http";
import { createServer } from "node:https";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { openTransport } from "../../../agent/http-client/transport.ts";
import { endEverything, newFolder, ROOT, startProcess, succeed } from "../../e2e/harness.ts";
import { python2Program, requirement } from "../../support/require.ts";
import { FAR_SITE, startOutwardProxy } from "../python/outward-proxy.ts";
import { CASES, NO_PROXIES } from "./cases.ts";

const openssl = requirement("openssl");
const folder = newFolder();
const here = (name: string) => join(import.meta.dirname, name);
const sdk = (path: string) => join(ROOT, "worker/sdk", path);
const run = ([program, ...args]: string[], env = {}) => {
  const python = { PYTHONPATH: `${sdk("python")}:${FAR_SITE}`, PYTHONDONTWRITEBYTECODE: "1" };
  return startProcess(program, args, { env: { ...NO_PROXIES, ...python, ...env } });
};
const JAVA = sdk("java/src/rimrock/mesos");
const CLIENTS = [
  { name: "Python", needs: "python", probe: ["python3", here("probe.py")] },
  { name: "mesos.scheduler", needs: "python", probe: ["python3", here("probe_mesos.py")] },
  { name: "Python 2", needs: "python2", probe: [python2Program(), here("probe_mesos.py")] },
  {
    name: "C++",
    needs: "cpp",
    build: [
      ...["g++", "-std=c++17", `-I${sdk("cpp/include")}`, here("probe.cpp")],
      ...["-o", join(folder, "probe"), "-lcurl"],
    ],
    probe: [join(folder, "probe")],
  },
  {
    name: "Java",
    needs: "java",
    build: ["javac", "-d", folder, "-sourcepath", join(JAVA, "../.."), here("Probe.java")],
    probe: ["java", "-XX:TieredStopAtLevel=1", "-cp", folder, "rimrock.mesos.Probe"],
  },
] as const;

const CERTIFICATES = `
key='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
for name in root other; do
  openssl req -x509 $key -keyout $name.key -out $name.pem -subj /CN=$name
done
sign() {
  echo "$3" >extensions
  openssl req $key -keyout $1.key -subj /CN=$1 |
    openssl x509 -req -CA $2.pem -CAkey $2.key -CAcreateserial -out $1.pem -extfile extensions
}
sign issuing root basicConstraints=critical,CA:true
sign localhost issuing subjectAltName=DNS:localhost`;

beforeAll(() => {
  if (!openssl.missing) execFileSync("sh", ["-ec", CERTIFICATES], { cwd: folder, stdio: "pipe" });
});
afterAll(endEverything);

async function expectTrust(post: (url: string, caFile: string) => Promise<unknown>) {
  const read = (name: string) => readFileSync(join(folder, name), "utf8");
  for (const each of CASES.authorities) {
    const cert = read("localhost.pem") + (each.sendsIssuing ? read("issuing.pem") : "");
    let isTrusted = false;
    const server = createServer({ key: read("localhost.key"), cert }, (_, response) => {
      isTrusted = true;
      response.writeHead(202).end();
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => server.close().closeAllConnections());
    await post(`https://localhost:${server.address().port}/`, join(folder, `${each.ca}.pem`));
    expect({ ...each, isTrusted }).toEqual(each);
  }
}

test.skipIf(openssl.missing)(openssl.title("the CLI trusts the table's authorities"), () =>
  expectTrust((url, caFile) =>
    openTransport(caFile).send(new Request(url), AbortSignal.timeout(30_000)).catch(String),
  ),
);

for (const { name, needs, probe, build } of CLIENTS) {
  const tool = requirement(needs);
  describe.skipIf(tool.missing)(tool.title(name), () => {
    beforeAll(async () => void (build && (await succeed(run(build)))), 300_000);

    test("chooses the table's proxies", { timeout: 300_000 }, async () => {
      const chosen = [];
      for (const { url, env } of CASES.proxies) {
        const { out } = await succeed(run([...probe, "choose", url], env));
        chosen.push({ url, env, proxy: out[0] || null });
      }
      expect(chosen).toEqual(CASES.proxies);
    });

    test("sends a request to its proxy, with the login", async () => {
      const proxy = await startOutwardProxy(await acceptingPort());
      const env = { ALL_PROXY: `me:%40@${proxy.address}` };
      await succeed(run([...probe, "post", "http://far.test:1/"], env));
      expect([...proxy.seen]).toEqual([expect.stringMatching(/^POST http:\S+far.test\S+ me:@$/)]);
    });

    test.skipIf(openssl.missing)(openssl.title("trusts the table's authorities"), () =>
      expectTrust((url, RIMROCK_CA) => run([...probe, "post", url], { RIMROCK_CA }).ended),
    );
  });
}

async function acceptingPort(): Promise<number> {
  const server = createPlainServer((_, response) => response.writeHead(202).end());
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  return server.address().port;
}
