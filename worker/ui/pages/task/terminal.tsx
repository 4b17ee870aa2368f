/** A shell beside a running task. Only a key press starts one, so a link from elsewhere cannot. */

import { useRef, useState } from "hono/jsx/dom";
import { stateWord } from "../../../sdk/views/states.ts";
import { useAttached } from "../../client/attached.ts";
import { errorOf } from "../../client/read.ts";
import { Problem } from "../../parts/loaded.tsx";
import { Empty } from "../../parts/page.tsx";
import type { OfTask } from "./summary.tsx";

export function Terminal({ task }: OfTask) {
  // The text stays when the task ends.
  const hasRun = useRef(false);
  hasRun.current ||= task.state === "TASK_RUNNING";
  return (
    <div>
      {hasRun.current ? (
        <Screen task={task} />
      ) : (
        <Empty>{`Cannot open a shell: the task is not running (state: ${stateWord(task.state)}).`}</Empty>
      )}
    </div>
  );
}

function Screen({ task }: OfTask) {
  const box = useRef<HTMLDivElement>(null);
  const [error, setError] = useState<Error | undefined>(undefined);
  useAttached(() => {
    const stop = new AbortController();
    import("./screen.ts")
      .then(
        ({ openScreen }) =>
          box.current && !stop.signal.aborted && openScreen(box.current, task, stop.signal),
      )
      .catch((thrown: unknown) => setError(errorOf(thrown)));
    return () => stop.abort();
  }, []);
  return (
    <div>
      <div class="screen">
        <div ref={box} />
      </div>
      {error ? (
        <Problem error={error} lead="The terminal did not load." />
      ) : (
        <p class="muted">
          Press Shift-Tab to move the focus out of the terminal. The shell exits when you leave this
          tab.
        </p>
      )}
    </div>
  );
}
