/** The schemas of the values in a task's fields. Parts of a field get their defaults here. */

import * as v from "valibot";
import { imageName } from "../../protocol/docker/image-name.ts";
import { SECRET_NAME, SECRET_NAME_RULE } from "../../protocol/tasks/secrets.ts";
import { SEGMENT_NAME, SEGMENTS_MAX } from "../../protocol/tasks/segments.ts";
import { isObject } from "../../protocol/wire/descriptor.ts";
import { utf8Length } from "../../protocol/wire/utf8.ts";
import {
  amount,
  fields,
  filledText,
  flag,
  listOf,
  mapOf,
  matching,
  megabytes,
  oneOf,
  refused,
  spelled,
  text,
  textThat,
  whole,
} from "./schema.ts";

/** Linux passes no argument or variable over 128 KiB. The rest is room for a variable's name. */
export const WORD_BYTES = 130_000;

/** An argument of a program, or the value of a variable. */
export const word = v.pipe(
  text,
  v.check(
    (given) => utf8Length(given) <= WORD_BYTES,
    `is longer than ${WORD_BYTES} bytes, the most that Linux passes to a program; put it in a file, and list that in 'files' or download it with 'fetch'`,
  ),
);

export const path = v.pipe(filledText, v.maxBytes(1024, "must not be longer than 1024 bytes"));
export const name = matching(/^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$/);
export const port = whole(0, 65_535);
export const labels = mapOf(spelled(text));
export const secretReference = fields({ secret: filledText });
export const variables = mapOf(
  v.lazy((given) => (isObject(given) ? secretReference : spelled(word))),
);

/** `NAME:KEY` picks a member of a secret that is a JSON object. */
export const secretSource = v.pipe(
  filledText,
  v.check((source) => SECRET_NAME.test(source.split(":", 1).join()), SECRET_NAME_RULE),
);
export const secrets = mapOf(fields({ source: secretSource }));

export const image = v.pipe(
  filledText,
  v.check(
    (given) => imageName(given).ok,
    "must be an image name, such as nginx:1.27 or example.com/team/app:v2",
  ),
);

const limit = v.lazy((given) => (typeof given === "string" ? oneOf("unlimited") : amount(0)));
const memoryLimit = megabytes(limit);
export const resourceLimits = fields({ cpus: v.optional(limit), mem: v.optional(memoryLimit) });

/** A `data:` URI holds the file itself. */
export const uri = v.lazy((given) =>
  typeof given === "string" && given.startsWith("data:") ? text : path,
);

export const artifact = fields({
  uri,
  extract: v.optional(flag, true),
  executable: v.optional(flag, false),
  cache: v.optional(flag, false),
  destPath: v.optional(path),
});

export const constraintValue = v.pipe(
  v.unknown(),
  v.transform((given) => (typeof given === "number" ? String(given) : given)),
  text,
);

export const CONSTRAINTS_MAX = 100;

export const constraints = listOf(
  v.pipe(
    listOf(constraintValue),
    v.mapItems((part, index) => (index === 1 ? part.toUpperCase() : part)),
  ),
  CONSTRAINTS_MAX,
);

export const networkName = matching(/^[a-zA-Z0-9][-\w.]{0,62}$/);

const NAME_RULE = "must be a name of letters, digits, hyphens, underscores and dots";
const segmentName = textThat((it) => SEGMENT_NAME.test(it), NAME_RULE);
const segmentAlias = textThat((it) => SEGMENT_NAME.test(it.replace(/\*$/, "")), NAME_RULE);
const segment = fields({ name: segmentName, aliases: v.optional(listOf(segmentAlias, 64)) });

export const network = fields({
  mode: v.optional(oneOf("host", "container/bridge", "container"), "container"),
  name: v.optional(networkName),
  project: v.optional(
    textThat(
      (it) => /^\/(?:[a-z\d./-]{0,250}[a-z\d])?$/.test(it),
      "must be the ID of a group, like /shop",
    ),
  ),
  segments: v.optional(listOf(segment, SEGMENTS_MAX)),
  internal: v.optional(flag),
  links: v.optional(mapOf(segmentName)),
  domain: v.optional(segmentName),
  labels: v.optional(labels),
});

export const portEntries = {
  protocol: v.optional(oneOf("tcp", "udp", "udp,tcp"), "tcp"),
  name: v.optional(name),
  labels: v.optional(labels, {}),
};

const portMappings = listOf(
  fields({
    containerPort: v.optional(port, 0),
    hostPort: v.optional(port),
    servicePort: v.optional(port, 0),
    ...portEntries,
    networkNames: v.optional(listOf(text)),
  }),
);

export const persistentDisk = fields({
  type: v.optional(oneOf("root", "path", "mount"), "root"),
  size: megabytes(whole(1)),
  maxSize: v.optional(megabytes(whole(1))),
  profileName: refused("disk profiles are not supported; remove this field"),
  constraints: v.optional(constraints, []),
});

const externalDisk = v.lazy((given) =>
  isObject(given) && given.provider === "csi"
    ? v.never(
        "CSI volumes are not supported; use a persistent volume, or a Docker volume driver (provider 'dvdi')",
      )
    : fields({
        name: filledText,
        provider: oneOf("dvdi"),
        size: v.optional(megabytes(whole(0))),
        options: v.optional(labels, {}),
        shared: v.optional(flag, false),
      }),
);

export const volumeName = textThat(
  (given) => /^(?!\.\.?$)[\w.-]{1,63}$/.test(given),
  "must be a directory name of up to 63 letters, digits, '_', '.' and '-'",
);

const volume = fields({
  containerPath: path,
  mode: v.optional(oneOf("RO", "RW")),
  hostPath: v.optional(path),
  persistent: v.optional(persistentDisk),
  shared: v.optional(
    fields({
      name: volumeName,
      size: v.optional(megabytes(whole(1))),
      subPath: v.optional(path),
      noCopy: v.optional(flag),
      archive: v.optional(path),
    }),
  ),
  external: v.optional(externalDisk),
  secret: v.optional(filledText),
});

export const linuxInfo = fields({
  seccomp: v.optional(
    fields({ profileName: v.optional(path), unconfined: v.optional(flag, false) }),
  ),
  ipcInfo: v.optional(
    fields({ mode: oneOf("PRIVATE", "SHARE_PARENT"), shmSize: v.optional(megabytes(whole(0))) }),
  ),
});

export const NO_APPC = "AppC images are not supported; use a Docker or OCI image";

const docker = fields({
  image,
  forcePullImage: v.optional(flag, false),
  privileged: v.optional(flag, false),
  parameters: v.optional(listOf(fields({ key: filledText, value: word })), []),
  pullConfig: v.optional(secretReference),
  credential: refused(
    "must be empty; store the registry login as a secret, and name it in pullConfig",
  ),
  // These two are old forms of `networks` and of the container's `portMappings`.
  network: v.optional(oneOf("BRIDGE", "HOST", "NONE", "USER")),
  portMappings: v.optional(portMappings),
});

export const container = fields({
  type: v.optional(oneOf("DOCKER", "MESOS"), "DOCKER"),
  docker: v.optional(docker),
  appc: refused(NO_APPC),
  portMappings: v.optional(portMappings),
  volumes: v.optional(listOf(volume), []),
  linuxInfo: v.optional(linuxInfo),
});
