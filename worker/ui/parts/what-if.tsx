/** What would follow from a change. The master tries it and takes it back. */
import { useLayoutEffect, useState } from "hono/jsx/dom";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import { formatAmounts, formatCount } from "../../std/readable.ts";
import { send } from "../client/api.ts";
import { type Read, useRead } from "../client/read.ts";
import { Loaded } from "./loaded.tsx";
import { Reasons } from "./why.tsx";

const TYPING_MS = 300;
const LISTED = 10;

type Trial = Read<rimrock.WhatIfAnswer | null>;

export function useWhatIf(question: rimrock.WhatIf | null): Trial {
  return useTrial(question, (asked) => send("POST /what-if", {}, asked));
}

/** Waits for a pause in the typing. */
export function useTrial<Question extends object, T>(
  question: Question | null,
  ask: (question: Question) => Promise<T>,
): Read<T | null> {
  const text = JSON.stringify(question);
  const [asked, setAsked] = useState(question);
  useLayoutEffect(() => {
    const timer = setTimeout(() => setAsked(question), TYPING_MS);
    return () => clearTimeout(timer);
  }, [text]);
  const read = useRead(async () => asked && (await ask(asked)), {
    keys: [asked],
  });
  return {
    ...read,
    data: read.error ? null : read.data,
    isCurrent: read.isCurrent && JSON.stringify(asked) === text,
  };
}

export function Consequence({ trial }: { readonly trial: Trial }) {
  return (
    <div aria-live="polite" class={trial.isCurrent ? "" : "muted"}>
      <Loaded
        read={trial}
        what="the simulation result"
        show={(answer) => answer && <Answer {...answer} />}
      />
    </div>
  );
}

function Answer({
  tasks = [],
  frameworks = [],
  roles = [],
  offers_made,
  offers_rescinded,
  is_complete,
}: rimrock.WhatIfAnswer) {
  const offered = ({ offered = {} }: rimrock.WhatIfHoldings): string => formatAmounts(offered);
  const lines = [
    ...frameworks.flatMap(({ client, before, after }) =>
      offered(before) === offered(after)
        ? []
        : `${client.framework_name} would be offered ${offered(after)} (currently ${offered(before)}).`,
    ),
    ...roles.flatMap(({ role, after: { unmet = {} } }) =>
      Object.keys(unmet).length === 0
        ? []
        : `Team ${role} would be ${formatAmounts(unmet)} short of its quota guarantee.`,
    ),
  ];
  return (
    <div>
      {tasks.map(({ count, placed, if_declined, groups = [] }) => (
        <div>
          <p>
            <strong>{`${placed} of ${formatCount(count, "task")} would start`}</strong>
            {if_declined > 0 &&
              `, and ${if_declined} more if other schedulers leave the free resources that they are now offered unused`}
          </p>
          <Reasons
            groups={groups}
            agents={groups.reduce((sum, { agent_count }) => sum + agent_count, 0)}
          />
        </div>
      ))}
      <p>
        {!is_complete && "At least "}
        {formatCount(offers_made, "resource offer")} would be made and {offers_rescinded} withdrawn.
        Running tasks are not affected.
      </p>
      {lines.slice(0, LISTED).map((line) => (
        <div>{line}</div>
      ))}
    </div>
  );
}
