/** Replays GPU tasks on virtual time, each as a run. */
import { GPU_SHARE } from "../../../worker/protocol/agents/gpu-attributes.ts";
import { startCluster } from "../../frameworks/support/cluster.ts";
import { VirtualCluster } from "../sharing/virtual.ts";
import type { Arrival } from "./best-fit.ts";
import type { Size } from "./logs.ts";

const WITHDRAWN_AFTER_SECONDS = 2.9;

/** Returns when each task starts, if it does. `fields` are added to each run. */
export async function replayGpus(
  tasks: readonly Arrival[],
  machines: readonly Size[],
  fields: object = {},
): Promise<number[]> {
  const agents = machines.map(({ cpus, mem, gpus, shares }) => ({
    resources: `cpus:${cpus};mem:${mem};gpus:${gpus};${GPU_SHARE}:${shares}`,
    attributes: `gpu.model:any;gpu.shared:${shares / 2}`,
  }));
  const site = new VirtualCluster(await startCluster({ agents }));
  const zeroMs = site.cluster.nowMs();
  const startMsOf = (at: number): number | undefined => site.named(`pod${at}-`)[0]?.startMs;
  const steps = tasks.flatMap(({ submitted, seconds, cpus, mem, gpus, shares }, at) => {
    let id: string;
    async function submit() {
      const command = seconds < Infinity ? `sleep ${seconds}` : "./serve";
      const size = { cpus, mem, gpus, ...(shares > 0 && { devices: { [GPU_SHARE]: shares } }) };
      ({ id } = await site.submit({ name: `pod${at}`, command, ...size, ...fields }));
    }
    async function withdraw() {
      if (seconds === Infinity && !startMsOf(at)) await site.send("POST", `/runs/${id}/kill`);
    }
    return [
      { time: submitted, act: submit },
      { time: submitted + WITHDRAWN_AFTER_SECONDS, act: withdraw },
    ];
  });
  for (const { time, act } of steps.sort((a, b) => a.time - b.time)) {
    await site.cluster.advance(zeroMs + Math.round(1_000 * time) - site.cluster.nowMs());
    await act();
  }
  if (tasks[0].seconds < Infinity) await site.drain();
  return tasks.map((_, at) => startMsOf(at)).map((ms) => ms && (ms - zeroMs) / 1_000);
}
