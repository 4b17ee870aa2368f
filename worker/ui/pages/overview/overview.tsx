/** Is everything healthy, who uses the cluster, and what has changed? */
import "./overview.css";
import { verdictOf } from "../../../sdk/attention/survey.ts";
import { formatCount } from "../../../std/readable.ts";
import { useRead } from "../../client/read.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { Page } from "../../parts/page.tsx";
import { State } from "../../parts/state.tsx";
import { useNowMs } from "../../parts/time.tsx";
import { Capacity, Queue } from "./capacity.tsx";
import { Feed } from "./feed.tsx";
import { FirstSteps, isNew } from "./first-steps.tsx";
import { Health } from "./health.tsx";
import { Problems } from "./problems.tsx";
import { readSummary, type Summary, totalOf } from "./summary.ts";

export function OverviewPage() {
  const read = useRead(readSummary, {
    on: {
      types: [
        "task",
        "agent",
        "framework",
        "quota",
        "hook",
        "token",
        "service",
        "job",
        "claim",
        "fleet",
      ],
    },
    isOfFramework: true,
    everyMs: 120_000,
  });
  const nowMs = useNowMs();
  // No event reports that failures have stopped.
  const summary = read.data && {
    ...read.data,
    concerns: read.data.concerns.filter(({ until }) => !until || Date.parse(until) > nowMs),
  };
  const isFirstVisit = summary !== undefined && isNew(summary);
  return (
    <Page title="Overview" badge={summary && <Verdict {...summary} />} command={["status"]}>
      <Loaded
        read={{ ...read, data: summary }}
        what="the state of the cluster"
        show={(found) => <Findings {...found} />}
      />
      <div>
        {(summary ?? read.error) && !isFirstVisit && (
          <div class="columns wide-first overview-rest">
            <div>
              <Capacity />
              <Queue />
            </div>
            <Feed />
          </div>
        )}
      </div>
    </Page>
  );
}

function Verdict(summary: Summary) {
  const { concerns, unchecked, counts, fleets = 0 } = summary;
  const [worst] = concerns;
  if (worst)
    return <State state="" mark={worst.severity} word={formatCount(concerns.length, "problem")} />;
  const isHealthy = unchecked.length === 0 && totalOf(counts.agents) + fleets > 0;
  return <State state="" mark={isHealthy ? "running" : "idle"} word={verdictOf(summary)} />;
}

function Findings(summary: Summary) {
  const { concerns, unchecked } = summary;
  return (
    <div class="findings">
      <div>
        {unchecked.map((sentence) => (
          <p key={sentence} class="warning">
            {sentence}
          </p>
        ))}
      </div>
      <div>{concerns.length > 0 && <Problems concerns={concerns} />}</div>
      <div>{isNew(summary) ? <FirstSteps {...summary} /> : <Health {...summary} />}</div>
    </div>
  );
}
