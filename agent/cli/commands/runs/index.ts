import { quickRunsCommands } from "../runs.ts";
import { runsShow } from "./show.ts";

/** In the order of the help, where `runs show` follows the two lists. */
export const runsCommands = quickRunsCommands.toSpliced(2, 0, runsShow);
