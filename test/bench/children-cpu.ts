import { readFileSync } from "node:fs";

/** Of the children that have exited: `cutime` and `cstime` in proc(5), in ticks of 10 ms. */
export function childrenCpuMs(): number {
  const fields = readFileSync("/proc/self/stat", "utf8")
    .replace(/^.*\) /s, "")
    .split(" ");
  return (Number(fields[13]) + Number(fields[14])) * 10;
}
