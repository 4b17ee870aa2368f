/** `array-replay INPUTS`: steps the core of runs through recorded inputs, and prints its heap. */
import { openSync, readSync, writeSync } from "node:fs";
import { deserialize } from "node:v8";
import { MemoryTexts } from "../../../agent/testing/hosts/texts.ts";
import { Store } from "../../../worker/frameworks/host/store.ts";
import { runsCore } from "../../../worker/frameworks/runs/core/core.ts";
import { collector, megabytes } from "../heap.ts";

const MEASURED_EVERY_BYTES = 2 * 1024 ** 2;

const [path = ""] = process.argv.slice(2);
const [inputs, disk] = [openSync(path, "r"), openSync(`${path}.disk`, "w+")];

function read(file: number, length: number, position: number | null = null): Buffer {
  const bytes = Buffer.allocUnsafeSlow(length);
  return bytes.subarray(0, readSync(file, bytes, 0, length, position));
}

/** Only keys and offsets stay in the heap, which a real object does not even have. */
class FileTexts extends MemoryTexts {
  #size = 0;

  override get(space: string, key: string): string | undefined {
    const [offset, length] = super.get(space, key)?.split(" ").map(Number) ?? [];
    return length === undefined ? undefined : String(read(disk, length, offset));
  }

  override set(space: string, key: string, text: string | undefined): void {
    const length = text === undefined ? 0 : writeSync(disk, text, this.#size);
    super.set(space, key, text && [this.#size, length].join(" "));
    this.#size += length;
  }
}

const gc = collector();
const store = new Store(new FileTexts());
const state = runsCore.load(store);
let [heapMb, rowsMax, unmeasured] = [0, 0, 0];
for (let head = read(inputs, 4); head.length > 0; head = read(inputs, 4)) {
  const length = new Uint32Array(head.buffer)[0];
  const stamped = deserialize(read(inputs, length));
  store.texts.transaction(() => store.save(runsCore.step(state, stamped).changes));
  rowsMax = Math.max(rowsMax, state.instances.size);
  unmeasured += length;
  if (unmeasured < MEASURED_EVERY_BYTES) continue;
  [heapMb, unmeasured] = [Math.max(heapMb, megabytes(gc)), 0];
}
const finished = state.countsOf(state.runs.rows()[0]).FINISHED;
console.log(JSON.stringify({ heapMb: Math.max(heapMb, megabytes(gc)), rowsMax, finished }));
