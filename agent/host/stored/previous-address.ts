/**
 * Keeps a detected address across boots. After a power cut, the agent may start before the DHCP
 * server does, and the stored endpoints of every machine name the address that it had.
 */
import { createServer, isIPv4 } from "node:net";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { errnoOf, readIfReadable } from "../../system/files.ts";
import { writeWholeFile } from "../../system/whole-file.ts";

const WAIT_SECONDS = 120;

/** The address to advertise. `detect` finds one on the machine as it is now. */
export async function settledAddress(
  metaDirectory: string,
  detect: () => string,
  log: (line: string) => void,
): Promise<string> {
  const path = join(metaDirectory, "address");
  const previous = readIfReadable(path)?.trim() ?? "";
  for (let seconds = 0; isIPv4(previous); seconds++) {
    const interfaces = networkInterfaces();
    if (
      Object.values(interfaces)
        .flat()
        .some((it) => it?.address === previous)
    )
      return previous;
    // The network is up, with another address.
    if (hasUplink()) break;
    // An interface without a carrier is not listed, but keeps its address.
    if (await canBind(previous)) return previous;
    if (seconds === WAIT_SECONDS) break;
    if (seconds === 0)
      log(
        `waiting up to ${WAIT_SECONDS} s for this machine's previous address ${previous}; set --ip to skip this`,
      );
    await sleep(1_000);
  }
  const address = detect();
  try {
    // Without a default route, it may be that of a local bridge, which must not stick.
    if (!address.startsWith("127.") && (previous === "" || hasUplink()))
      writeWholeFile(path, `${address}\n`);
  } catch (cause) {
    log(`cannot store this machine's address in ${path}: ${errnoOf(cause)}`);
  }
  return address;
}

function hasUplink(): boolean {
  const name = /^(\S+)\t00000000\t/m.exec(readIfReadable("/proc/net/route") ?? "")?.[1];
  return name !== undefined && networkInterfaces()[name] !== undefined;
}

function canBind(host: string): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer().once("error", () => resolve(false));
    server.listen({ host, port: 0 }, () => server.close(() => resolve(true)));
  });
}
