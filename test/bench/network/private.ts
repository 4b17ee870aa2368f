/** `iperf3` between two tasks, and between their machines through a hand-made tunnel, in turns. */
import type { TestBed } from "../../network/bed.ts";
import { deploy, on } from "../../network/services.ts";
import { type Measured, median } from "../figure.ts";

const ROUNDS = 10;

export async function privateThroughput(bed: TestBed): Promise<readonly Measured[]> {
  const [a, b] = bed.nodes;
  const common = { cpus: 1, mem: 256, networks: [{ name: "rimrock-private" }], ports: [] };
  await deploy(bed, { id: "/bench/server", cmd: "exec iperf3 -s", ...common, ...on(b) });
  await deploy(bed, { id: "/bench/client", cmd: "exec sleep 9999", ...common, ...on(a) });
  const keys = await Promise.all([a, b].map((it) => it.sh("wg genkey | tee /run/key | wg pubkey")));
  for (const [at, node] of [a, b].entries())
    await node.sh(`ip link add hand type wireguard || setsid wireguard-go hand
      wg set hand private-key /run/key listen-port 51820 peer ${keys[1 - at]} \\
        endpoint ${(at === 0 ? b : a).address}:51820 allowed-ips 10.99.0.0/24
      ip address add 10.99.0.${at + 1}/24 dev hand; ip link set hand up`);
  await b.sh("iperf3 -sD");
  const rate = async (client: string): Promise<number> =>
    JSON.parse(await a.sh(`${client} -t 2 -J`)).end.sum_received.bits_per_second / 8e6;
  const tasks = {
    client: "nsenter -t $(pgrep -f '^sleep 9999') -m -n iperf3 -c server",
    rates: [] as number[],
  };
  const hand = { client: "iperf3 -c 10.99.0.2", rates: [] as number[] };
  for (let round = 0; round < ROUNDS; round++)
    for (const { client, rates } of round % 2 === 0 ? [tasks, hand] : [hand, tasks])
      rates.push(await rate(client));
  const kind = (await a.sh("pgrep wireguard-go || :")) ? "wireguard-go" : "the kernel's WireGuard";
  return [
    {
      figure: {
        name: `throughput between two tasks, relative to a hand-made tunnel (${kind})`,
        unit: "times",
        budget: { atLeast: 0.9 },
      },
      samples: tasks.rates.map((it, round) => it / (hand.rates[round] ?? Number.NaN)),
      facts: { tasksMBps: median(tasks.rates), handMBps: median(hand.rates) },
    },
  ];
}
