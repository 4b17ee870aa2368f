/** The program behind `srun` in a job. Agents carry its bundle (`host/launch/gang-launcher.ts`). */

import { runStep } from "./step.ts";

await runStep(process.argv.slice(2));
