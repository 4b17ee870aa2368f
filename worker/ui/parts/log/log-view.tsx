/** A log that follows its end, and stays put once the reader scrolls up. */
import "./log.css";
import { type Child, memo, useLayoutEffect, useMemo, useRef, useState } from "hono/jsx/dom";
import { IMAGE_NOTES } from "../../../protocol/files/task-output.ts";
import { SchedulerError } from "../../../sdk/error.ts";
import { byTime } from "../../../sdk/task-io/log-times.ts";
import type { TimeRange } from "../../../sdk/task-io/read-log.ts";
import { lostWithMachine } from "../../../sdk/task-io/task-output.ts";
import { formatCount } from "../../../std/readable.ts";
import { useActions } from "../../client/actions.ts";
import { setParameters, useParameters } from "../../client/location.ts";
import { useStore } from "../../client/store.ts";
import { sentenceOf } from "../../text/answers.ts";
import { spansOf, withOpenCodes } from "../../text/log-lines.ts";
import { SearchField } from "../list/filter-bar.tsx";
import { Problem } from "../loaded.tsx";
import { notify } from "../notice.tsx";
import { exactTime, Time } from "../time.tsx";
import { colored } from "./colored.tsx";
import { downloadFile, downloadLog, outputFiles } from "./files.ts";
import { type Chunk, Log, type LogFile, type ShownLog } from "./log.ts";
import { MergedLog, type Source } from "./merged.ts";
import { RANGE_LINES, RangeLog } from "./range.ts";
import { RangeChoice, useRange } from "./range-choice.tsx";

interface LogProps {
  /** Read once: give the view a `key` that changes with them. */
  readonly files: readonly LogFile[];
  readonly hasEnded?: boolean;
  /** The files are a task's streams, which have times. */
  readonly isDated?: boolean;
  /** Only the last lines, without controls. */
  readonly isBrief?: boolean;
}

const BRIEF_BYTES = 4_096;

export function LogView({ files, hasEnded = false, isDated = false, isBrief }: LogProps) {
  const log = useMemo(
    () => new Log(files, { isDated, openingBytes: isBrief ? BRIEF_BYTES : undefined }),
    [],
  );
  log.hasEnded = hasEnded;
  useLayoutEffect(() => {
    const stop = new AbortController();
    void log.follow(stop.signal);
    return () => stop.abort();
  }, []);
  const buttons = (range: TimeRange | undefined) => [
    isDated && (
      <button type="button" onClick={() => downloadLog("output.log", files, range)}>
        Download
      </button>
    ),
    ...files.map((file) => (
      <button
        type="button"
        onClick={() => (isDated ? downloadLog(file.name, [file], range) : downloadFile(file))}
      >{`Download ${file.name}`}</button>
    )),
  ];
  const dated = isDated ? files : undefined;
  return <Frame {...{ log, isBrief, dated, buttons }} remark={() => remarkOn(log)} />;
}

/** Several tasks' lines, each with its time and its task. */
export function MergedLogView({ sources }: { readonly sources: readonly Source[] }) {
  const log = useMemo(() => new MergedLog(), []);
  useLayoutEffect(() => log.show(sources));
  useLayoutEffect(() => () => log.show([]), []);
  const remark = () =>
    log.parts.map(({ task, label, log: { problem, isKept } }) => {
      if (!problem && !isKept) return undefined;
      const text = problem
        ? `Could not read the log of ${label}: ${sentenceOf(problem.error)}`
        : `The log of ${label} is the copy in object storage, so its lines have the time of its end.`;
      return (
        <p key={task.id} class="warning">
          {text}
        </p>
      );
    });
  const files = sources.flatMap(({ task, label }) => outputFiles(task, label));
  const buttons = (range: TimeRange | undefined) => (
    <button type="button" onClick={() => downloadLog("merged.log", files, range)}>
      Download
    </button>
  );
  return <Frame log={log} dated={files} buttons={buttons} remark={remark} />;
}

interface FrameProps {
  readonly log: ShownLog;
  readonly isBrief?: boolean;
  /** The streams from which a time range can be chosen. */
  readonly dated?: readonly LogFile[];
  buttons?(range: TimeRange | undefined): Child;
  /** What is wrong with the log now. */
  remark(): Child;
}

function Frame({ log, isBrief, dated, buttons, remark }: FrameProps) {
  const chosen = useRange();
  const range = dated && !isBrief ? chosen : undefined;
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
          {dated && <RangeChoice range={range} />}
          <button type="button" aria-pressed={wraps ? "true" : "false"} onClick={toggleWrap}>
            Wrap
          </button>
          <span class="log-buttons">{buttons?.(range)}</span>
        </div>
      )}
      <div>
        {dated && range ? (
          <RangeText
            key={JSON.stringify(range)}
            files={dated}
            range={range}
            wanted={wanted.toLowerCase()}
          />
        ) : (
          <Text key="latest" log={log} remark={remark} wanted={wanted.toLowerCase()} />
        )}
      </div>
    </div>
  );
}

interface RangeProps {
  readonly files: readonly LogFile[];
  readonly range: TimeRange;
  readonly wanted: string;
}

function RangeText({ files, range, wanted }: RangeProps) {
  const log = useMemo(() => new RangeLog(), []);
  useLayoutEffect(() => {
    const stop = new AbortController();
    void log.read(files, range, stop.signal);
    return () => stop.abort();
  }, []);
  const remark = () => {
    if (log.version.get() === 0) return undefined;
    const extent = log.isCut
      ? `These are the first ${formatCount(RANGE_LINES, "line")} of the range; the download has the rest.`
      : log.chunks.length === 0
        ? "No output in this range."
        : "A range does not show new lines.";
    return [
      <p class="muted">{extent}</p>,
      ...[...log.problems].map((it) => <p class="warning">{it}</p>),
    ];
  };
  return <Text log={log} remark={remark} wanted={wanted} />;
}

function Text({ log, remark, wanted }: FrameProps & { readonly wanted: string }) {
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
  const chunks = [...log.chunks, ...log.unfinished].sort(byTime);
  const remarked = remark();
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
        <div class="muted">
          {isRead && chunks.length === 0 && ![remarked].flat().some(Boolean) ? "No output." : ""}
        </div>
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
      <div>{remarked}</div>
    </div>
  );
}

function remarkOn({ problem, isKept, hasEnded, arrived }: Log) {
  if (problem === undefined)
    return (
      isKept && (
        <p class="warning">
          The task's files on the machine are unavailable. Showing the end of the log, which was
          saved to object storage.
        </p>
      )
    );
  const lost = lostWithMachine(problem.error);
  // Without `hasEnded`, this may be the agent's own log.
  if (lost) return <p class="warning">{hasEnded ? lost : sentenceOf(problem.error)}</p>;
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
        ? "File not found: it was never written, or was deleted with the task's sandbox directory or machine."
        : "The file does not exist on the machine yet."}
    </p>
  );
}

const Lines = memo(({ chunk, wanted }: { readonly chunk: Chunk; readonly wanted: string }) => {
  const { name, lines, source, timeMs } = chunk;
  const shown = withOpenCodes(lines)
    .map(spansOf)
    .map((spans) => ({ spans, line: spans.map(({ text }) => text).join("") }))
    .filter(({ line }) => `${source ?? ""} ${line}`.toLowerCase().includes(wanted));
  const isNote = (line: string): boolean =>
    name === "stderr" && Object.values(IMAGE_NOTES).some((it) => line.startsWith(it));
  return (
    <div class={name === "stderr" ? "log-lines stderr" : "log-lines"}>
      {shown.map(({ spans, line }) => (
        <div class={isNote(line) ? "log-note" : ""}>
          {timeMs ? <span class="log-source log-time">{`${exactTime(timeMs)} `}</span> : ""}
          {source && <span class="log-source">{`${source} `}</span>}
          {colored(spans)}
        </div>
      ))}
    </div>
  );
});
