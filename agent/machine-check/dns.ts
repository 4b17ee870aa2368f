/** Checks whether tasks can be given the agent's DNS server. */

import { existsSync } from "node:fs";
import { findProgram } from "../containerizer/supervisor/host-tools.ts";
import { DNS_PORT } from "../dns/own-address.ts";
import { listenForDns } from "../dns/server.ts";
import { listenOnOwnIp, PORT_ADVICE } from "../dns/task-server.ts";
import { readIfReadable } from "../system/files.ts";
import type { Check } from "./machine.ts";

export const dnsCheck: Check = {
  title: "task DNS",
  run: async ({ config }) => {
    const { workDirectory, servesTaskDns, containerizer, containerizers } = config;
    if (!servesTaskDns) return { state: "OK", detail: "disabled by --no-task-dns" };
    if (
      process.geteuid?.() !== 0 ||
      (containerizer !== "cgroups" && !containerizers.includes("docker"))
    ) {
      const detail = "plain processes keep the machine's resolver, and get addresses in variables";
      return { state: "OK", detail };
    }
    const place = { workDirectory, port: DNS_PORT };
    const listening = await listenOnOwnIp(place, (address) =>
      listenForDns(
        address,
        async () => undefined,
        () => {},
      ),
    );
    if (!listening.ok) {
      const detail = `service names do not resolve in tasks: the agent ${listening.error}`;
      return { state: "LACKING", detail, advice: PORT_ADVICE };
    }
    listening.value.listener.close();
    if (findProgram("ip") === undefined) {
      const detail =
        "service names do not resolve in container networks: the program ip is missing";
      return { state: "LACKING", detail, advice: "install iproute2" };
    }
    if (cachesHosts()) {
      const detail = "service names do not resolve in tasks without an image, which ask nscd";
      return { state: "LACKING", detail, advice: "set 'enable-cache hosts no' in /etc/nscd.conf" };
    }
    return { state: "OK", detail: `port ${DNS_PORT} is available on a loopback address` };
  },
};

function cachesHosts(): boolean {
  const settings = readIfReadable("/etc/nscd.conf") ?? "";
  return existsSync("/run/nscd/socket") && /^\s*enable-cache\s+hosts\s+yes/m.test(settings);
}
