/** What happens as time passes, on a clock that the tests set. */
import { describeAll } from "./suites.ts";

describeAll(import.meta.glob("./time/*.ts"));
