/** The SDK's client, for calls to agents. Only pages that load on demand may import it. */
import { Operator } from "../../sdk/operator.ts";
import { PREFIX } from "./links.ts";

export const operator = new Operator({ master: location.origin + PREFIX });
