import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer, get } from "node:http";
import { join } from "node:path";
import { afterEach, describe, expect, onTestFinished, test } from "vitest";
import { proxyConfiguration } from "../../../agent/cli/commands/service/proxy/routes.ts";
import { SYSTEM_PATH } from "../../../agent/system/programs.ts";
import type { Address, ServiceEndpoints } from "../../../worker/protocol/services/endpoints.ts";
import {
  endEverything,
  newFolder,
  startProcess,
  succeed,
  textOf,
  until,
} from "../../e2e/harness.ts";
import { requirement } from "../../support/require.ts";
import { unusedPort } from "../../support/unused-port.ts";
import { ask } from "./clients.ts";
import { contained, programs } from "./proxy-programs.ts";
import { sample } from "./sample.ts";

afterEach(endEverything);

async function instance(name: string): Promise<Address> {
  const address = { ip: "127.0.0.1", port: await unusedPort() };
  const server = createServer({ maxHeaderSize: 100_000 }, (request, response) => {
    if (request.url === "/stream") return void response.write("first");
    if (request.url !== "/echo") return void response.end(name);
    let bytes = 0;
    request.on("data", ({ length }) => {
      bytes += length;
    });
    const { cookie = "", api_key } = request.headers;
    response.setHeader("Set-Cookie", cookie.slice(0, 12_000));
    request.on("end", () => response.end(`${bytes} ${cookie.length} ${api_key}`));
  });
  await once(server.listen(address.port, address.ip), "listening");
  onTestFinished(() => void server.close());
  return address;
}

const needed = requirement("proxies");
describe.skipIf(needed.missing)(needed.title("the configuration"), () => {
  test.each(programs)(
    "makes $name serve ports and virtual hosts",
    async ({ program, check, run, around }) => {
      const cwd = newFolder();
      const env = { PATH: SYSTEM_PATH, XDG_DATA_HOME: cwd };
      const [port, httpPort, plainPort] = [
        await unusedPort(),
        await unusedPort(),
        await unusedPort(),
      ];
      const options = { bind: "127.0.0.1", httpPort, ports: { from: 1024, to: 65_535 } };
      const start = (
        command: string,
        services: readonly ServiceEndpoints[],
        isFragment = false,
      ) => {
        const { text } = proxyConfiguration(program, services, { ...options, isFragment });
        writeFileSync(join(cwd, "config"), contained(isFragment ? around(text) : text));
        return startProcess("sh", ["-c", command], { cwd, env });
      };
      const longHost = Array(4).fill("a".repeat(62)).join(".");
      const services = [
        sample("/shop/web.v2", [await instance("a"), await instance("b")], {
          labels: { HAPROXY_0_PORT: String(port), HAPROXY_0_VHOST: "web.example" },
        }),
        sample(`/${"x".repeat(300)}`, [await instance("c")], {
          labels: { HAPROXY_0_VHOST: longHost },
        }),
        sample("/api", [await instance("e")], {
          labels: { HAPROXY_0_VHOST: "web.example,api.example", HAPROXY_0_PATH: "/api/ /v1.0" },
        }),
        sample("/old", [], {
          labels: { HAPROXY_0_VHOST: "web.example", HAPROXY_0_PATH: "/api/old" },
        }),
        sample("/any", [await instance("f")], {
          role: "other",
          routes: [{ host: "*.apps.example", path: "/", port: 0 }],
        }),
        sample("/one", [await instance("g")], {
          role: "other",
          routes: [{ host: "one.apps.example", path: "/x", port: 0 }],
        }),
        sample("/idle", [], { labels: { HAPROXY_0_VHOST: "idle.example" } }),
        sample("/1", [await instance("d")], {
          ports: [{ protocols: ["tcp"], servicePort: plainPort, isHttp: false }],
        }),
      ];
      await succeed(start(check, []));
      await succeed(start(check, services, true));
      const proxy = start(run, services);
      const seen = new Set<string>();
      await until(async () => seen.add(await ask(port)).has("200 a") && seen.has("200 b"), {
        what: () => `both answer: ${[...seen]}\n${textOf(proxy)}`,
      });
      await expect.poll(() => ask(plainPort)).toBe("200 d");
      const askHost = (host: string) => ask(httpPort, { headers: { host } });
      await expect.poll(() => askHost(`WEB.example:${httpPort}`)).toMatch(/^200 [ab]$/);
      expect(await askHost(longHost)).toBe("200 c");
      expect(await askHost("idle.example")).toMatch(/^503/);
      expect(await askHost("other.example")).toMatch(/^503/);
      for (const [host, path, expected] of [
        ["web.example", "/api/x", /^200 e$/],
        ["web.example", "/v1.0", /^200 e$/],
        ["web.example", "/api", /^200 [ab]$/],
        ["web.example", "/API/x", /^200 [ab]$/],
        ["web.example", "/v1x0", /^200 [ab]$/],
        ["web.example", "/api/old/x", /^503/],
        ["api.example", "/", /^503/],
        ["Two.apps.example", "/", /^200 f$/],
        ["one.apps.example", "/x", /^200 g$/],
        ["one.apps.example", "/", /^503/],
        ["a.b.apps.example", "/", /^503/],
      ] as const) {
        expect(await ask(httpPort, { headers: { host }, path }), host + path).toMatch(expected);
      }
      const upload = await fetch(`http://127.0.0.1:${port}/echo`, {
        method: "POST",
        headers: { cookie: "a".repeat(60_000), api_key: "k" },
        body: new Uint8Array(5_000_000),
      });
      expect(await upload.text()).toBe("5000000 60000 k");
      expect(upload.headers.get("Set-Cookie")).toHaveLength(12_000);
      const [stream] = await once(get(`http://127.0.0.1:${port}/stream`), "response");
      expect(String(await once(stream, "data"))).toBe("first");
      stream.destroy();
    },
  );
});
