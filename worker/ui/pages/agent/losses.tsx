/** The data that removing an agent gives up, for every dialog that removes one. */

import { listAgentLosses } from "../../../sdk/agent-operations/data.ts";
import { operator } from "../../client/operator.ts";
import { type Read, useRead } from "../../client/read.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { Warnings } from "../../parts/warnings.tsx";
import { isConnected } from "../../text/agent-verdict.ts";
import type { NamedAgent } from "./operand.ts";
import { openRetire } from "./retire-dialog.tsx";

type Losses = Read<readonly string[]> & { readonly isSettled: boolean };

const UNKNOWN = "The volumes could not be checked. Any data on this machine is lost with it.";

export function useLosses(id: string, { isRemoved }: { readonly isRemoved: boolean }): Losses {
  const read = useRead(async () => (isRemoved ? await listAgentLosses(operator, id) : []), {
    keys: [isRemoved],
    on: { agent: id },
    isOfFramework: true,
  });
  // A dead machine must be removable while the services framework is down, too.
  return { ...read, isSettled: read.isCurrent };
}

export function LossList({
  agent,
  losses,
}: {
  readonly agent: NamedAgent;
  readonly losses: Losses;
}) {
  return (
    <div>
      <Loaded
        read={losses}
        what="the data on this machine"
        show={(all) => <Warnings texts={all.map((loss) => `This gives up ${loss}`)} />}
      />
      <Warnings texts={losses.isCurrent && losses.error ? [UNKNOWN] : []} />
      {isConnected(agent) ? (
        <p>
          This machine still works.{" "}
          <button type="button" class="link" onClick={() => openRetire(agent)}>
            Retire it instead
          </button>{" "}
          to move its data and services first.
        </p>
      ) : (
        <p>
          If the machine can start again, start it and choose Retire, which moves its data first.
        </p>
      )}
    </div>
  );
}
