import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { caddy } from "../../../agent/cli/commands/service/proxy/caddy.ts";
import { FileKeeper, install } from "../../../agent/cli/commands/service/proxy/file.ts";
import { haproxy } from "../../../agent/cli/commands/service/proxy/haproxy.ts";
import { nginx } from "../../../agent/cli/commands/service/proxy/nginx.ts";
import { proxyConfiguration } from "../../../agent/cli/commands/service/proxy/routes.ts";
import { err, ok } from "../../../worker/std/result.ts";
import { sample } from "./sample.ts";

const options = {
  bind: "127.0.0.1",
  httpPort: 80,
  ports: { from: 1024, to: 65_535 },
  isFragment: false,
};
const address = { ip: "192.0.2.1", port: 31_000 };
const labels = { HAPROXY_0_PORT: "10000", HAPROXY_0_VHOST: "web.example", HAPROXY_GROUP: "a, b" };
const web = sample("/web", [address], { labels });

test.each(Object.entries({ haproxy, nginx, caddy }))(
  "bad labels and addresses change nothing for %s",
  (_, program) => {
    const good = proxyConfiguration(program, [web], options);
    expect(good.problems).toEqual([]);
    const texts = [
      "a\nb",
      "10001\n#",
      "a b",
      "a;",
      "a}",
      "{$HOME}",
      "*",
      "~.",
      "-f",
      "a".repeat(254),
    ];
    const bad = [
      ...["VHOST", "PORT", "MODE"].flatMap((name) => texts.map((text) => [name, text])),
      ...["22", "65536", "10000"].map((port) => ["PORT", port]),
      ["VHOST", "WEB.example"],
    ].map(([name, text = ""]) =>
      sample("/bad", [address], { labels: { [`HAPROXY_0_${name}`]: text } }),
    );
    const misplaced = sample("/web", [address, { ip: "a\nb", port: 1 }], { labels });
    const { text, problems } = proxyConfiguration(program, [misplaced, ...bad], options);
    expect(text).toBe(good.text);
    expect(problems).toHaveLength(bad.length + 1);
    expect(problems.at(-1)).toBe(
      "service /bad: the proxy configuration omits web.example, because /web already uses it",
    );
  },
);

test.each(Object.entries({ haproxy, nginx, caddy }))(
  "a label's path stays a text prefix for %s if an older control plane repeats it as a route",
  (_, program) => {
    const labeled = { ...web, labels: { ...labels, HAPROXY_0_PATH: "/api" } };
    const routes = [{ host: "web.example", path: "/api", port: 0 }];
    expect(proxyConfiguration(program, [{ ...labeled, routes }], options)).toEqual(
      proxyConfiguration(program, [labeled], options),
    );
  },
);

test("a proxy of a group serves only that group", () => {
  const textFor = (group: string) => proxyConfiguration(haproxy, [web], { ...options, group }).text;
  expect(textFor("b")).toContain("web_0");
  expect(textFor("c")).not.toContain("web_0");
});

test("a disabled port is not served, and a label without effect is reported", () => {
  const configured = (more: object, ignoredLabels?: string[]) =>
    proxyConfiguration(
      haproxy,
      [{ ...web, labels: { ...labels, ...more }, ignoredLabels }],
      options,
    );
  expect(configured({ HAPROXY_0_ENABLED: "False" }).text).not.toContain("web_0");
  expect(configured({ HAPROXY_0_ENABLED: "true" })).toEqual(configured({}));
  expect(configured({}, ["HAPROXY_0_STICKY"]).problems).toEqual([
    "service /web: the proxy ignores the unsupported label HAPROXY_0_STICKY",
  ]);
});

test.each([
  [
    "/a;",
    undefined,
    'the path "/a;", because a path must start with /, followed by at most 200 letters, digits and . _ ~ - /',
  ],
  [
    "/login",
    "other",
    'the hostname "web.example", because /web already uses it, and only services in the same team can share a hostname',
  ],
])("the path %s of the role %s gets no requests", (path, role, why) => {
  const own = { HAPROXY_0_VHOST: "web.example", HAPROXY_0_PATH: path };
  const services = [web, sample("/api", [address], { labels: own, role })];
  expect(proxyConfiguration(nginx, services, options)).toEqual({
    text: proxyConfiguration(nginx, [web], options).text,
    problems: [`service /api: the proxy configuration omits ${why}`],
  });
});

test("the file keeps its mode and its links, and its content if the reload fails", async () => {
  const folder = mkdtempSync(join(tmpdir(), "rimrock-test-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [real, path] = [join(folder, "real"), join(folder, "link")];
  writeFileSync(real, "first", { mode: 0o640 });
  symlinkSync(real, path);
  const file = { path, reload: `grep -q good ${path}` };
  expect(await install(file, "good")).toEqual(ok(undefined));
  expect(await install(file, "bad")).toEqual(
    err(`the reload command exited with code 1; restored the previous ${path}`),
  );
  expect(readFileSync(real, "utf8")).toBe("good");
  expect(statSync(real).mode & 0o777).toBe(0o640);
  expect(readdirSync(folder)).toEqual(["link", "real"]);
  expect(await install({ ...file, path: folder }, "good")).toEqual(
    err(`${folder} is not a regular file`),
  );
});

test("the keeper skips outdated and unchanged texts, and repeats one that failed", async () => {
  const tried: string[] = [];
  const keeper = new FileKeeper({
    install: async (text) => (tried.push(text) === 1 ? err("no") : ok(undefined)),
    pause: async () => {},
    report: () => {},
  });
  await Promise.all([keeper.want("a"), keeper.want("b")]);
  await keeper.want("b");
  await keeper.want("c");
  expect(tried).toEqual(["b", "b", "c"]);
});
