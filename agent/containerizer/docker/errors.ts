/** Docker errors and their messages. The Engine's text is kept, with advice where it confuses. */
import { KNOWN } from "../../../worker/protocol/known-messages.ts";
import { unreachable } from "../../../worker/std/assert.ts";

export type DockerError =
  /** No answer, or the connection was lost. `errno` like "ECONNREFUSED". */
  | { readonly code: "DOCKER_UNREACHABLE"; readonly socketPath: string; readonly errno: string }
  /** The Engine answered with an error. `operation` like "create the container". */
  | {
      readonly code: "DOCKER_REFUSED";
      readonly operation: string;
      readonly status: number;
      readonly message: string;
    }
  | { readonly code: "DOCKER_VERSION"; readonly why: string }
  | { readonly code: "CONTAINERIZER_NOT_ENABLED"; readonly name: "mesos" | "docker" }
  | { readonly code: "DOCKER_SPEC_MISSING" }
  | { readonly code: "IMAGE_NAME_MALFORMED"; readonly image: string }
  | { readonly code: "IMAGE_PULL_FAILED"; readonly image: string; readonly message: string }
  | { readonly code: "IMAGE_PULL_STALLED"; readonly image: string; readonly seconds: number }
  | { readonly code: "CREDENTIALS_UNUSABLE"; readonly from: string; readonly why: string }
  /** `what`: like "the parameter 'cap-add'". */
  | { readonly code: "PRIVILEGE_FORBIDDEN"; readonly what: string }
  | { readonly code: "LAUNCH_CANCELLED" };

export function describeDockerError(error: DockerError): string {
  switch (error.code) {
    case "DOCKER_UNREACHABLE":
      return `${KNOWN.dockerDaemon}${error.socketPath}${KNOWN.notResponding} (${error.errno}); ${whatToDo(error.errno)}`;
    case "DOCKER_REFUSED":
      return `Docker failed to ${error.operation}: ${withAdvice(error.message || `HTTP status ${error.status}`)}`;
    case "DOCKER_VERSION":
      return error.why;
    case "CONTAINERIZER_NOT_ENABLED":
      return (
        `This agent ${error.name === "docker" ? "does not run" : "runs only"} Docker containers; ` +
        "start the agent with --containerizers=mesos,docker, or set the task's container type to " +
        `${error.name === "docker" ? "MESOS" : "DOCKER"}`
      );
    case "DOCKER_SPEC_MISSING":
      return "The Docker containerizer runs containers of type DOCKER only";
    case "IMAGE_NAME_MALFORMED":
      return `'${error.image}' is not a valid image name; use the form registry.example.com/team/image:tag`;
    case "IMAGE_PULL_FAILED":
      return `Failed to pull the image '${error.image}': ${withAdvice(error.message)}`;
    case "IMAGE_PULL_STALLED":
      return (
        `Failed to pull the image '${error.image}': no data received for ${error.seconds} s; ` +
        "check that the registry is reachable from the agent's machine"
      );
    case "CREDENTIALS_UNUSABLE":
      return `The registry credentials in ${error.from} cannot be used: ${error.why}`;
    case "PRIVILEGE_FORBIDDEN":
      return (
        `${error.what} weakens container isolation, which this agent does not allow; ` +
        "remove it from the task, or start the agent with --docker-allow-privileged"
      );
    case "LAUNCH_CANCELLED":
      return "The launch was canceled";
    default:
      return unreachable(error);
  }
}

function whatToDo(errno: string): string {
  if (errno === "EACCES" || errno === "EPERM") {
    return "run the agent as root, or add the agent's user to the group that owns the socket";
  }
  return "start Docker, or set its socket path with --docker-socket";
}

/** Advice for messages from the Engine or a registry. The first match wins. */
const advice: readonly (readonly [RegExp, string])[] = [
  [/no space left on device/i, "free up disk space in Docker's data directory"],
  [
    /port is already allocated|address already in use/i,
    "a container or process outside this cluster is using the port; stop it, or exclude the port from the agent's --resources",
  ],
  [
    /container name .* is already in use/i,
    "a container with that name was created outside of Rimrock; remove it",
  ],
  [
    /executable file not found|exec: .*no such file|exec: .*permission denied|is a directory/i,
    "the program was not found in the image or is not executable; check the command and entrypoint",
  ],
  [/no command specified/i, "the image has no default command; set a command for the task"],
  [
    /no basic auth credentials|unauthorized|access denied|authentication required|denied:/i,
    "check the image name, and give the agent registry credentials with --docker-config",
  ],
  [
    /manifest.*(?:unknown|not found)|name unknown|not found: does not exist/i,
    "check the image name and tag",
  ],
  [
    /toomanyrequests|rate limit/i,
    "the registry's rate limit was reached; give the agent registry credentials with --docker-config",
  ],
  [/x509|certificate/i, "add the registry's CA certificate to /etc/docker/certs.d"],
  [
    /no such host|connection refused|i\/o timeout|deadline exceeded|connection reset|no route to host/i,
    "check that the registry is reachable from the agent's machine",
  ],
  [/no such network|network .* not found/i, "create the network with `docker network create`"],
  [
    /unable to find (?:user|group)/i,
    "the user or group does not exist in the image; use a numeric ID",
  ],
  [/could not select device driver/i, "install the NVIDIA container toolkit on this machine"],
];

function withAdvice(message: string): string {
  const text = message.trim();
  const found = advice.find(([pattern]) => pattern.test(text));
  return found === undefined ? text : `${text} (${found[1]})`;
}
