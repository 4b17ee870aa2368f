/** Which URLs a webhook may have. Nothing here opens a connection. */
import { expect, test } from "vitest";
import { checkHookUrl, parseHookReach } from "../../worker/api/hook-reach.ts";
import { readConfig } from "../../worker/config/config.ts";

function admitted(setting: string, hosts: string, scheme = "https"): string[] {
  const reach = parseHookReach(setting);
  if (!reach.ok) throw new Error(reach.error);
  return hosts.split(/\s+/).filter((host) => checkHookUrl(reach.value, `${scheme}://${host}/`).ok);
}

test("by default only https on public addresses passes, however an address is spelt", () => {
  const inner = `127.0.0.1 127.1 2130706433 0x7f.1 0177.0.0.1 0 10.0.0.1 172.31.0.1 192.168.0.1.
    100.64.0.1 169.254.0.1 224.0.0.1 [::] [::1] [::ffff:10.0.0.1] [::7f00:1] [64:ff9b::a00:1]
    [2002:a00:1::] [fd00::1] [fe80::1] LOCALHOST. a.localhost db a.internal example.com@10.0.0.1`;
  expect(admitted("", inner)).toEqual([]);
  expect(admitted("", "example.com example.com:8443 172.32.0.1 [2600::1]")).toHaveLength(4);
  for (const scheme of ["http", "ftp", "file", ""])
    expect(admitted("", "example.com", scheme)).toEqual([]);
});

test("the setting adds what it lists, and nothing else", () => {
  const hosts = "10.1.0.1 10.2.0.1 127.0.0.1 169.254.0.1 [fd00::1]";
  expect(admitted("private", hosts)).toEqual(["10.1.0.1", "10.2.0.1", "[fd00::1]"]);
  expect(admitted("10.1.0.0/16, fd00::1", hosts)).toEqual(["10.1.0.1", "[fd00::1]"]);
  expect(admitted("http,loopback", hosts, "http")).toEqual(["127.0.0.1"]);
  expect(admitted("loopback", hosts, "http")).toEqual([]);
});

test.each(["yes", "10", "10.0.0.0/33", "example.com"])("the setting '%s' is refused", (text) => {
  expect(readConfig({ RIMROCK_HOOK_ALLOW: text })).toMatchObject({
    error: [{ variable: "RIMROCK_HOOK_ALLOW" }],
  });
});
