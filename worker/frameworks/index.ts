/** The built-in frameworks. A new one also has a name in `api/built-ins.ts`, and its endpoints. */

import type { BuiltInName } from "../api/built-ins.ts";
import type { BuiltIn } from "./built-in.ts";
import type { Kinds } from "./core/contract.ts";
import { jobs } from "./jobs/jobs.ts";
import { runs } from "./runs/runs.ts";
import { services } from "./services/services.ts";

export const builtIns: Readonly<Record<BuiltInName, BuiltIn<Kinds>>> = { services, runs, jobs };
