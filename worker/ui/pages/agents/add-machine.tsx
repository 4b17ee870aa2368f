/** Shows the command that adds a machine, and notices when one joins. */
import { useRef, useState } from "hono/jsx/dom";
import type { CreatedToken } from "../../../protocol/rimrock/operator.ts";
import { formatAmounts } from "../../../std/readable.ts";
import { get, search, send } from "../../client/api.ts";
import { agentLink, PREFIX } from "../../client/links.ts";
import { useRead } from "../../client/read.ts";
import { Command, Copyable, copy } from "../../parts/copy.tsx";
import { closeDialog, fieldValue, openDialog } from "../../parts/dialog.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { State } from "../../parts/state.tsx";
import { Time, useNowMs } from "../../parts/time.tsx";
import { isLocal, joinCommand } from "../../text/join-command.ts";

export function addMachine(): void {
  openDialog("Add a machine", <AddMachine />);
}

interface Invitation {
  /** Undefined if the cluster admits any agent. */
  readonly token: CreatedToken | undefined;
  /** When the newest agent registered. The browser's clock may differ from the master's. */
  readonly after: string;
}

async function newestAgents() {
  const fields = ["id", "hostname", "registered", "total"] as const;
  return (await search("agents", { sort: "-registered", limit: 5, fields })).agents;
}

async function invite(): Promise<Invitation> {
  const [{ open }, [newest]] = await Promise.all([get("GET /whoami", {}), newestAgents()]);
  const token = open?.includes("agents")
    ? undefined
    : await send("POST /tokens", {}, { kind: "join", description: "created in the web UI" });
  return { token, after: newest?.registered ?? "" };
}

function AddMachine() {
  // A read is repeated after a lost connection, which must not make another token.
  const made = useRef<Invitation>(null);
  const read = useRead(async () => (made.current ??= await invite()));
  return (
    <div>
      <Loaded
        read={read}
        what="a new join token"
        show={(invitation) => <Instructions {...invitation} />}
      />
      <div class="buttons">
        <button type="button" onClick={closeDialog}>
          Close
        </button>
      </div>
    </div>
  );
}

function Instructions({ token, after }: Invitation) {
  const [name, setName] = useState("");
  const [attributes, setAttributes] = useState("");
  const nowMs = useNowMs();
  const master = location.origin + PREFIX;
  const command = joinCommand({ master, token: token?.token, name, attributes });
  const expiresMs = (token?.expires ?? Number.POSITIVE_INFINITY) * 1_000;
  return (
    <div>
      <label>
        Name (optional)
        <input
          placeholder="the machine's hostname"
          onInput={(event) => setName(fieldValue(event).trim())}
        />
      </label>
      <label>
        Attributes (optional)
        <input
          placeholder="rack:r1;disk:ssd"
          onInput={(event) => setAttributes(fieldValue(event).trim())}
        />
      </label>
      <p>
        {isLocal(master)
          ? "Only this computer can reach the cluster. Run this command in the Rimrock directory. Each additional agent needs its own --work-dir."
          : "Run this command on the new machine. It requires Linux, and downloads Node.js if needed."}
      </p>
      <p class="agents-join">
        <Copyable text={command} />
        <button type="button" class="primary" onClick={() => copy(command)}>
          Copy
        </button>
      </p>
      {token ? (
        <p class="muted">
          This join token is valid for one machine and {expiresMs > nowMs ? "expires" : "expired"}{" "}
          <Time at={expiresMs} />.{" "}
          <button type="button" class="link" onClick={addMachine}>
            Create another
          </button>
          , or create a token for many machines:{" "}
          <Command words={["token", "create", "--kind", "join", "--uses", "40"]} />
        </p>
      ) : (
        <p class="muted">
          Agent authentication is disabled on this cluster, so no join token is needed.
        </p>
      )}
      <Arrivals after={after} />
    </div>
  );
}

function Arrivals({ after }: Pick<Invitation, "after">) {
  const read = useRead(
    async () => (await newestAgents()).filter(({ registered = "" }) => registered > after),
    { on: { types: ["agent.added"] } },
  );
  return (
    <div aria-live="polite">
      <Loaded
        read={read}
        what="the new machines"
        show={(agents) =>
          agents.length === 0 ? (
            <p>
              <State state="STARTING" word="Waiting for a machine to join" />
            </p>
          ) : (
            agents.map(({ id, hostname, total }) => (
              <p key={id}>
                <State state="ACTIVE" word="" />
                <a href={agentLink(id)}>{hostname}</a> has joined with {formatAmounts(total)}.
              </p>
            ))
          )
        }
      />
    </div>
  );
}
