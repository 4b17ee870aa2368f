/** How full a disk is, in steps so coarse that the agent rarely has a change to report. */
import { statfs } from "node:fs/promises";

const LEVELS = [95, 90, 80];
/** A disk near a level must not make the agent report again and again. */
const HYSTERESIS = 2;

/** The highest level reached, in percent as `df` computes it. Throws file system errors. */
export async function diskPressure(directory: string, last = 0): Promise<number | undefined> {
  const { blocks, bfree, bavail, files, ffree } = await statfs(directory);
  const used = blocks - bfree;
  const percent = 100 * Math.max(used && used / (used + bavail), files && 1 - ffree / files);
  return LEVELS.find((level) => percent >= level - (level <= last ? HYSTERESIS : 0));
}
