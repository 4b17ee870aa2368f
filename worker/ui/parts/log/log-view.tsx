/** A log that follows its end, and stays put once the reader scrolls up. */
import "./log.css";
import { memo, useLayoutEffect, useMemo, useRef, useState } from "hono/jsx/dom";
import { SchedulerError } from "../../../sdk/error.ts";
import { formatCount } from "../../../std/readable.ts";
import { useActions } from "../../client/actions.ts";
import { setParameters, useParameters } from "../../client/location.ts";
import { useStore } from "../../client/store.ts";
import { sentenceOf } from "../../text/answers.ts";
import { spansOf } from "../../text/log-lines.ts";
import { SearchField } from "../list/filter-bar.tsx";
import { Problem } from "../loaded.tsx";
import { notify } from "../notice.tsx";
import { Time } from "../time.tsx";
import { download } from "./files.ts";
import { type Chunk, Log, type LogFile } from "./log.ts";

interface LogProps {
  /** Read once: give the view a `key` that changes with them. */
  readonly files: readonly LogFile[];
  readonly hasEnded?: boolean;
  /** Only the last lines, without controls. */
  readonly isBrief?: boolean;
}

const BRIEF_BYTES = 4_096;

export function LogView({ files, hasEnded = false, isBrief }: LogProps) {
  const log = useMemo(() => new Log(files, isBrief ? BRIEF_BYTES : undefined), []);
  log.hasEnded = hasEnded;
  useLayoutEffect(() => {
    const stop = new AbortController();
    void log.follow(stop.signal);
    return () => stop.abort();
  }, []);
  const parameters = useParameters();
  const wanted = (!isBrief && parameters.get("text")) || "";
  const wraps = parameters.get("wrap") !== "no";
  const toggleWrap = (): void => setParameters({ wrap: wraps ? "no" : "" });
  useActions([{ title: "Toggle line wrapping", keys: ["w"], run: toggleWrap }]);
  return (
    <div class={`log-view${isBrief ? " brief" : ""}${wraps ? " wraps" : ""}`}>
      {!isBrief && (
        <div class="controls">
          <SearchField what="the loaded lines" text={wanted} />
          <button type="button" aria-pressed={wraps ? "true" : "false"} onClick={toggleWrap}>
            Wrap
          </button>
          {files.map((file) => (
            <button type="button" onClick={() => download(file)}>{`Download ${file.name}`}</button>
          ))}
        </div>
      )}
      <Text log={log} wanted={wanted.toLowerCase()} />
    </div>
  );
}

function Text({ log, wanted }: { readonly log: Log; readonly wanted: string }) {
  const isRead = useStore(log.version) > 0;
  const box = useRef<HTMLDivElement>(null);
  const [leftAt, setLeftAt] = useState<number | undefined>(undefined);
  const toEnd = (): void => box.current?.scrollTo({ top: box.current.scrollHeight });
  const noteScroll = (): void => {
    const { scrollHeight = 0, scrollTop = 0, clientHeight = 0 } = box.current ?? {};
    const isAtEnd = scrollHeight - scrollTop - clientHeight < 8;
    if (isAtEnd !== log.isFollowing) setLeftAt(isAtEnd ? undefined : log.arrived);
    log.isFollowing = isAtEnd;
  };
  useLayoutEffect(() => void (log.isFollowing && toEnd()));
  const earlier = (): void => {
    // The browser keeps the visible lines in place, except at the very top.
    box.current?.scrollBy(0, 1);
    log.readEarlier().catch((error: Error) => notify(sentenceOf(error)));
  };
  const chunks = [...log.chunks, ...log.unfinished];
  const unseen = log.arrived - (leftAt ?? log.arrived);
  return (
    <div>
      <div
        ref={box}
        class={isRead ? "log" : "log loading"}
        role="log"
        aria-live="off"
        aria-label="Log"
        // biome-ignore lint/a11y/noNoninteractiveTabindex: keys must be able to scroll it.
        tabIndex={0}
        onScroll={noteScroll}
      >
        <button type="button" class="link" hidden={!log.hasEarlier} onClick={earlier}>
          Earlier lines
        </button>
        <div>
          {chunks.map((chunk) => (
            <Lines key={chunk.key} chunk={chunk} wanted={wanted} />
          ))}
        </div>
        <div class="muted">{isRead && chunks.length === 0 && !log.problem ? "No output." : ""}</div>
      </div>
      <div class="log-new">
        {unseen > 0 && (
          <button
            type="button"
            class="primary"
            onClick={toEnd}
          >{`${formatCount(unseen, "new line")} ↓`}</button>
        )}
      </div>
      <div>{remarkOn(log)}</div>
    </div>
  );
}

function remarkOn({ problem, isKept, hasEnded, arrived }: Log) {
  if (problem === undefined)
    return (
      isKept && (
        <p class="warning">
          The task's files on the agent are unavailable. Showing the end of the log, which was saved
          to object storage.
        </p>
      )
    );
  if (!SchedulerError.is(problem.error, "NOT_FOUND"))
    return (
      <Problem
        error={problem.error}
        lead={arrived > 0 ? "The log has stopped updating." : "Could not read the log."}
      >
        {" "}
        Since <Time at={problem.sinceMs} exact />
      </Problem>
    );
  return (
    <p class="warning">
      {hasEnded
        ? "File not found: it was never written, or was deleted with the task's sandbox directory."
        : "The file does not exist on the agent yet."}
    </p>
  );
}

const Lines = memo(
  ({ chunk: { name, lines }, wanted }: { readonly chunk: Chunk; readonly wanted: string }) => {
    const shown = lines.map(spansOf).filter((spans) =>
      spans
        .map(({ text }) => text)
        .join("")
        .toLowerCase()
        .includes(wanted),
    );
    return (
      <div class={name === "stderr" ? "log-lines stderr" : "log-lines"}>
        {shown.map((spans) => (
          <div>
            {spans.map(({ text, classes }) =>
              classes ? <span class={classes}>{text}</span> : text,
            )}
          </div>
        ))}
      </div>
    );
  },
);
