/** `curl` sends and receives 100 MB of random bytes through `rimrock port-forward`. */
import { readFileSync, writeFileSync } from "node:fs";
import { pidOnHost, type TestBed } from "../../network/bed.ts";
import { deploy, nodeService, on, portForward } from "../../network/services.ts";
import type { Machine } from "../../workloads/machine.ts";
import type { Measured } from "../figure.ts";

const MB = 100;

/** Receives or sends the bytes. /sum is the SHA-256 of the latest transfer. */
const SERVER = `
const { createHash, randomBytes } = require("crypto");
let hash;
http.createServer({ requestTimeout: 0 }, async (request, response) => {
  if (request.url === "/sum") return response.end(hash.digest("hex"));
  const own = (hash = createHash("sha256"));
  if (request.method === "PUT") {
    for await (const bytes of request) own.update(bytes);
    return response.end();
  }
  function* chunks() {
    for (let count = 0; count < ${MB * 10}; count++) {
      const bytes = randomBytes(100000);
      own.update(bytes);
      yield bytes;
    }
  }
  stream.pipeline(chunks, response, () => {});
}).listen(process.env.PORT0);`;

export function linkFlags({ name }: Machine): string[] {
  return ["--link", name === "node1" ? "socket" : "poll"];
}

export async function portForwarding(bed: TestBed): Promise<readonly Measured[]> {
  await bed.sh(`head -c ${MB}000000 /dev/urandom >/tmp/sent`);
  return [
    ...(await transfer(bed, bed.nodes[0], { link: "a WebSocket", local: 9001 })),
    ...(await transfer(bed, bed.nodes[1], { link: "long polls", local: 9002 })),
  ];
}

async function transfer(
  bed: TestBed,
  node: Machine,
  { link, local }: { link: string; local: number },
): Promise<readonly Measured[]> {
  const id = `/bytes-${node.name}`;
  await deploy(bed, nodeService(id, SERVER, on(node)));
  const command = await portForward(bed, id, { local, remote: "http" });
  const processes = {
    "the CLI": `/proc/${pidOnHost(command)}`,
    "the agent": `/proc/${pidOnHost(bed.agentOf(node))}`,
    "the control plane": bed.procOf("control-plane"),
    "the local proxy": bed.procOf("front-door"),
  };
  const growths = Object.entries(processes).map(([name, proc]) => ({ name, mb: watchPeak(proc) }));
  const curl = `curl --silent --show-error --fail --max-time 280 http://127.0.0.1:${local}`;
  const measured: Measured[] = [];
  let mismatches = 0;
  for (const [way, flag, file] of [
    ["to", "--upload-file", "/tmp/sent"],
    ["from", "--output", "/tmp/received"],
  ]) {
    const seconds = Number(await bed.sh(`${curl}/bytes ${flag} ${file} -w '%{time_total}'`));
    const [own, theirs] = (await bed.sh(`sha256sum <${file}; ${curl}/sum`)).split("\n");
    if (own !== `${theirs}  -`) mismatches++;
    const name = `port-forward over ${link}: ${MB} MB ${way} the task`;
    measured.push({ figure: { name, unit: "MB/s", budget: undefined }, samples: [MB / seconds] });
  }
  // Without back pressure, the bytes would pile up on the way to a client that does not read.
  await bed.sh(`${curl}/bytes 2>/dev/null | sleep 5`);
  const wrong = `port-forward over ${link}: transfers with a wrong checksum`;
  measured.push({
    figure: { name: wrong, unit: "times", budget: { atMost: 0 } },
    samples: [mismatches],
  });
  for (const { name, mb } of growths) {
    const title = `port-forward over ${link}: peak memory growth of ${name}`;
    // A process that kept one transfer in memory would exceed this.
    measured.push({ figure: { name: title, unit: "MB", budget: { atMost: MB } }, samples: [mb()] });
  }
  process.kill(pidOnHost(command), "SIGINT");
  await command.ended;
  return measured;
}

/** The result says by how many MB the process's resident memory has at most grown since. */
function watchPeak(proc: string): () => number {
  const peakMb = (): number =>
    Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`${proc}/status`, "utf8"))?.[1]) * 0.001_024;
  // This resets the kernel's high-water mark to the current size. Source: proc(5).
  writeFileSync(`${proc}/clear_refs`, "5");
  const beforeMb = peakMb();
  return () => peakMb() - beforeMb;
}
