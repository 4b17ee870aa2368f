/** The Docker daemon's own DNS settings for containers, which its API does not report. */

import { dirname, join } from "node:path";
import { parseArgs } from "node:util";
import { readIfReadable } from "../../system/files.ts";
import type { DnsSettings } from "../resolvers.ts";
import { parseJson, strings } from "./json.ts";

const CONFIG_FILE = "/etc/docker/daemon.json";

/** Reads its command line and its configuration file. Undefined: it uses the machine's settings. */
export function daemonDns(
  socketPath: string,
  read: (path: string) => string | undefined = readIfReadable,
): DnsSettings | undefined {
  const pid = Number(read(join(dirname(socketPath), "docker.pid")));
  const args = read(`/proc/${pid}/cmdline`)?.split("\0") ?? [];
  const list = { type: "string", multiple: true } as const;
  const options = { "config-file": list, dns: list, "dns-search": list, "dns-opt": list };
  const { values } = parseArgs({ args, options, strict: false });
  const path = strings(values["config-file"]).at(-1) ?? CONFIG_FILE;
  const file = parseJson(read(path) ?? "") ?? {};
  const setting = (flag: string, key: string = flag): readonly string[] | undefined => {
    const words = strings(values[flag] ?? file[key]);
    return words.length > 0 ? words.filter((word) => word !== ".") : undefined;
  };
  const settings = {
    servers: setting("dns"),
    search: setting("dns-search"),
    options: setting("dns-opt", "dns-opts"),
  };
  return Object.values(settings).some(Boolean) ? settings : undefined;
}
