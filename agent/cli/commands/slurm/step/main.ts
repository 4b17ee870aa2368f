/** The program behind `srun` in a job. Agents carry it as a bundle (`host/gang-launcher.ts`). */

import { runStep } from "./step.ts";

await runStep(process.argv.slice(2));
