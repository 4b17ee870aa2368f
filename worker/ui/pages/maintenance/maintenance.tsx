/** The maintenance calendar, and each window with its machines. */
import "./maintenance.css";
import { search } from "../../client/api.ts";
import { useRead } from "../../client/read.ts";
import { Loaded, ReadProblem } from "../../parts/loaded.tsx";
import { Page } from "../../parts/page.tsx";
import { useNowMs } from "../../parts/time.tsx";
import { planVerdict } from "../../text/calendar.ts";
import { frameworkTitle } from "../../text/task-verdict.ts";
import { Calendar } from "./calendar.tsx";
import { usePlan } from "./plan.ts";
import { scheduleMaintenance } from "./schedule-dialog.tsx";
import { WindowSection } from "./window.tsx";

export function MaintenancePage() {
  const read = usePlan();
  const nowMs = useNowMs();
  const frameworks = useRead(
    () =>
      search("frameworks", {
        state: ["live"],
        fields: ["id", "name", "user", "principal"],
        limit: 1_000,
      }),
    { on: { types: ["framework.added"] } },
  );
  const names = new Map(frameworks.data?.frameworks.map((it) => [it.id, frameworkTitle(it)]));
  return (
    <Page
      title="Maintenance"
      summary={read.data && `${planVerdict(read.data, nowMs)}.`}
      command={["maintenance", "status"]}
      actions={[
        {
          title: "Schedule maintenance",
          label: "Schedule…",
          keys: ["n"],
          run: () => scheduleMaintenance({}),
        },
      ]}
    >
      <Loaded
        read={read}
        what="the schedule"
        show={(plan) => (
          <div>
            <Calendar plan={plan} />
            <ReadProblem read={frameworks} what="the frameworks' names" />
            {plan.map((window, at) => (
              <WindowSection window={window} anchor={`window-${at}`} names={names} />
            ))}
          </div>
        )}
      />
    </Page>
  );
}
