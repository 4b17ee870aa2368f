/** The runs of one due time, with parents left of their children. A phone shows them as a list. */
import { useLayoutEffect, useRef } from "hono/jsx/dom";
import type { JobGraph } from "../../../protocol/jobs/answers.ts";
import { useJobs } from "../../client/jobs.ts";
import { jobLink } from "../../client/links.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { Section } from "../../parts/page.tsx";
import { exactTime, useNowMs } from "../../parts/time.tsx";
import { type GraphLayout, layOutGraph, type PlacedNode } from "../../text/graph-layout.ts";
import { durationOf } from "../../text/jobs.ts";
import { confirmRestart } from "./actions.tsx";
import { RunState } from "./run.tsx";

/** In pixels. */
const NODE = { width: 224, height: 52 };
const STEP = { x: 272, y: 64 };

export function Graph({ name, due }: { readonly name: string; readonly due: string | undefined }) {
  const read = useJobs("GET /jobs/graph", { name, due });
  const shownDue = read.data?.due;
  return (
    <Section
      title="Dependencies"
      aside={<span class="muted">{shownDue && `scheduled for ${exactTime(shownDue)}`}</span>}
    >
      <Loaded
        read={read}
        what="the dependency graph"
        show={(graph) => <Picture {...graph} name={name} />}
      />
      <small>{read.data?.truncated && "The graph has more jobs than are shown."}</small>
    </Section>
  );
}

function Picture({ nodes, name }: JobGraph & { readonly name: string }) {
  const { placed, edges, rows, columns } = layOutGraph(nodes);
  const nowMs = useNowMs();
  const frame = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const own = placed.find((node) => node.name === name);
    if (own) frame.current?.scrollTo((own.depth - 2) * STEP.x, (own.row - 2) * STEP.y);
  }, []);
  return (
    <div
      ref={frame}
      class="job-graph"
      style={`--width: ${NODE.width}px; --height: ${NODE.height}px`}
    >
      <svg aria-hidden="true" width={(columns - 1) * STEP.x} height={rows * STEP.y}>
        <path d={edges.map(arrowOf).join("")} />
      </svg>
      <ul aria-label="Dependency graph">{placed.map((node) => boxOf(node, name, nowMs))}</ul>
    </div>
  );
}

function boxOf(
  { name, parents, when, paused, depth, row, run }: PlacedNode,
  own: string,
  nowMs: number,
) {
  return (
    <li
      key={name}
      class={run?.state ?? ""}
      style={`left: ${depth * STEP.x}px; top: ${row * STEP.y}px`}
      title={run?.why ?? ""}
    >
      <a
        href={jobLink(name, { due: run?.due })}
        title={name}
        aria-current={name === own ? "true" : "false"}
      >
        {name}
      </a>
      <small>
        {[paused && "paused", run && durationOf(run, nowMs)].filter(Boolean).join(", ")}
      </small>
      <span>{run ? <RunState run={run} /> : <span class="mark idle">no run</span>}</span>
      <span>
        {(run?.state === "failed" || run?.state === "killed") && (
          <button
            type="button"
            class="link"
            aria-label={`Restart from ${name}`}
            onClick={() => confirmRestart(run)}
          >
            Restart…
          </button>
        )}
      </span>
      <small class="job-after">
        {parents.length > 0 && `after ${parents.join(when === "any" ? " or " : " and ")}`}
      </small>
    </li>
  );
}

/** It keeps to the parent's row, and bends in the gap before the child. */
function arrowOf([parent, child]: GraphLayout["edges"][number]): string {
  const middleOf = ({ row }: PlacedNode): number => row * STEP.y + NODE.height / 2;
  const [from, to] = [middleOf(parent), middleOf(child)];
  const tip = child.depth * STEP.x;
  const gap = STEP.x - NODE.width;
  const bend = `C${tip - gap / 2} ${from} ${tip - gap * 0.7} ${to} ${tip - 6} ${to}`;
  return `M${parent.depth * STEP.x + NODE.width} ${from}H${tip - gap}${bend}H${tip}m-5 -4l5 4l-5 4`;
}
