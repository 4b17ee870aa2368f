import { type CommandContext, defineCommand, failUsage } from "../toolkit/command.ts";
import { TASK_HELP } from "../toolkit/lookup/task-aliases.ts";
import { type Forwarding, forwardPorts, parsePort } from "../toolkit/tasks/forward-ports.ts";
import { untilInterrupted } from "../toolkit/tasks/log-view.ts";
import { printable } from "../toolkit/terminal/print.ts";

export const portForward = defineCommand({
  name: "port-forward",
  summary: "Forward local ports to a running task or service",
  description: `Listens on 127.0.0.1 and ::1 until you press Ctrl-C, and forwards each TCP connection to
the task through the control plane. The task's machine needs no open port. You need the
same permission as for "rimrock exec".

PORT is a number or a port's name, and is optional if the task has only one port. LOCAL
defaults to the port's number. Use :PORT to get any free local port. For a task on the
host's network, only its allocated ports can be forwarded.

For a service, all connections go to one ready instance. When that instance stops, new
connections go to another.

${TASK_HELP}`,
  operands: { kind: "words", placeholder: "TASK [[LOCAL:]PORT...]" },
  examples: [
    "rimrock port-forward /shop/web",
    "rimrock port-forward /shop/db 5432",
    "rimrock port-forward /shop/web 8080:http :metrics",
  ],
  run: async (_flags, context) => {
    const [word, ...rest] = context.operands.words;
    if (word === undefined) failUsage("missing an argument: specify a task or service");
    const wishes = (rest.length > 0 ? rest : [""]).map(parsePort);
    const selectors = wishes.map(({ port }) => port);
    await untilInterrupted(context, async (signal) => {
      await forwardPorts(context, { word, wishes, selectors, signal }, (it) =>
        announce(context, it),
      );
      return 0;
    });
    // Ctrl-C is the normal way to end it.
    return 0;
  },
});

function announce({ terminal, json }: CommandContext, { task, ports, locals }: Forwarding): void {
  for (const [index, { number: port, name }] of ports.entries()) {
    const local_port = locals[index];
    const remote = printable(`${task} port ${port}${name ? ` (${name})` : ""}`);
    const line = json
      ? JSON.stringify({ event: "FORWARDING", local_port, task, port, name })
      : `Forwarding from 127.0.0.1:${local_port} -> ${remote}`;
    terminal.out(`${line}\n`);
  }
}
