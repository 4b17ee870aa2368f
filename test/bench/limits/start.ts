/** `start OBJECT DISK`: starts the object's production code, and prints its heap in MB. */
import { openSync } from "node:fs";
import { MemoryTexts } from "../../../agent/testing/hosts/texts.ts";
import type { BuiltInName } from "../../../worker/api/built-ins.ts";
import type { CellTable } from "../../../worker/durable/store/cells.ts";
import type { BuiltIn } from "../../../worker/frameworks/built-in.ts";
import type { Kinds } from "../../../worker/frameworks/core/contract.ts";
import { Life } from "../../../worker/frameworks/host/life.ts";
import { Store } from "../../../worker/frameworks/host/store.ts";
import { builtIns } from "../../../worker/frameworks/index.ts";
import { systemRuntime } from "../../../worker/runtime/runtime.ts";
import { collector, megabytes } from "../heap.ts";
import { BusyMaster } from "../scale/busy-master.ts";
import { FileCells } from "../scale/file-cells.ts";
import { openDisk, type Place } from "./disk-file.ts";

const [name = "", path = ""] = process.argv.slice(2);
/** Begins a text that only says where the real one is. */
const ON_DISK = "@";

function openTexts(): MemoryTexts {
  const disk = openDisk<string>(path);
  const real = (text: string): string =>
    text.startsWith(ON_DISK) ? disk.read(JSON.parse(text.slice(1))) : text;
  /** Rows are only ever read all at once, so they need no keys here. */
  const rows = new Map<string, Place[]>();
  const texts = new (class extends MemoryTexts {
    override get(space: string, key: string) {
      const text = super.get(space, key);
      return text && real(text);
    }
    override *values(space: string) {
      for (const place of rows.get(space) ?? []) yield disk.read(place);
      rows.delete(space);
    }
  })();
  for (const [space, key, place] of disk.index()) {
    if (!space.startsWith("rows/"))
      texts.transaction(() => texts.set(space, key, ON_DISK + JSON.stringify(place)));
    else if (rows.has(space)) rows.get(space)?.push(place);
    else rows.set(space, [place]);
  }
  return texts;
}

function startFramework(builtIn: BuiltIn<Kinds>): unknown {
  const life = new Life(builtIn, new Store(openTexts()), { runtime: systemRuntime });
  life.apply({ type: "TIMER_DUE" });
  return life;
}

function startMaster(): unknown {
  const disk = openDisk<number>(path);
  const cells = new FileCells(openSync(`${path}.cells`, "w+"));
  for (const [table, number, place] of disk.index())
    cells.transaction(() => cells.put(table as CellTable, number, disk.read(place)));
  const master = new BusyMaster(cells);
  master.pass(0);
  return master;
}

const started = name === "master" ? startMaster() : startFramework(builtIns[name as BuiltInName]);
console.log(megabytes(collector()));
// Keeps it alive until it has been measured.
process.exit(started ? 0 : 1);
