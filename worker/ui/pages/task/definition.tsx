import { isTerminal } from "../../../protocol/task-state.ts";
import { shellLine } from "../../../std/shell-words.ts";
import { get } from "../../client/api.ts";
import { useRead } from "../../client/read.ts";
import { Copyable } from "../../parts/copy.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import type { OfTask } from "./summary.tsx";

export function Definition({ task }: OfTask) {
  const read = useRead(() =>
    get("GET /tasks", {
      framework_id: task.framework.id,
      task_id: task.id,
      limit: 1,
    }),
  );
  return (
    <div>
      <div>
        {isTerminal(task.state) ? (
          <p class="muted">The command is not shown: the master discards it when the task exits.</p>
        ) : (
          <CommandLine task={task} />
        )}
      </div>
      <Loaded
        read={read}
        what="the definition"
        show={({ tasks: [described] }) => (
          <pre class="definition">
            {JSON.stringify(
              { ...described, ...task, status: undefined, statuses: undefined },
              null,
              2,
            )}
          </pre>
        )}
      />
    </div>
  );
}

function CommandLine({ task }: OfTask) {
  const read = useRead(() =>
    get("GET /task-command", { framework: task.framework.id, task: task.id }),
  );
  return (
    <Loaded
      read={read}
      what="the command"
      show={({ shell, value, arguments: words }) =>
        value && <Copyable text={shell || !words ? value : shellLine(words)} />
      }
    />
  );
}
