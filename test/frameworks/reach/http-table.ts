/**
 * One table of HTTP behavior, from RFC 9110 and 9112, for the router, the checks and the generated
 * proxy files. docs/reference/networking.md lists the exceptions.
 */

export type ProxyName = "router" | "HAProxy" | "nginx" | "Caddy";
type Exceptions = { readonly [P in ProxyName]?: RegExp };

const OK = "HTTP/1.1 200 OK\r\n";
const BODY = "Content-Length: 2\r\n\r\nok";
const CHUNKS = "Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n";
const PASSED = /^200 ok$/;
const REJECTED = /^502/;
/** How strictly nginx checks the framing of a response depends on its release. */
const EITHER = /^200 ok$|^502/;
const generated = (gets: RegExp): Exceptions => ({ HAProxy: gets, nginx: gets, Caddy: gets });

/** What an instance sends, and the statuses and body that a strict client gets. */
export const RESPONSES: readonly [
  name: string,
  bytes: string,
  gets: RegExp,
  except?: Exceptions,
][] = [
  ["a length", OK + BODY, PASSED],
  ["chunks", OK + CHUNKS, PASSED],
  ["HTTP/1.0 without a length", "HTTP/1.0 200 OK\r\n\r\nok", PASSED],
  ["no reason phrase", `HTTP/1.1 200\r\n${BODY}`, PASSED],
  ["an empty line first", `\r\n${OK}${BODY}`, PASSED, { Caddy: REJECTED }],
  ["bare line feeds", "HTTP/1.1 200 OK\nContent-Length: 2\n\nok", PASSED],
  ["a folded header", `${OK}X: a\r\n b\r\n${BODY}`, PASSED, { nginx: REJECTED }],
  [
    "a space before a colon",
    `${OK}Content-Length : 2\r\n\r\nok`,
    PASSED,
    { HAProxy: REJECTED, nginx: REJECTED },
  ],
  ["the same length twice", `${OK}Content-Length: 2\r\n${BODY}`, PASSED, { nginx: EITHER }],
  [
    "a list of equal lengths",
    `${OK}Content-Length: 2, 2\r\n\r\nok`,
    PASSED,
    { Caddy: REJECTED, nginx: EITHER },
  ],
  ["a length beside chunks", `${OK}Content-Length: 9\r\n${CHUNKS}`, PASSED, { nginx: EITHER }],
  ["more than the length", `${OK + BODY}more`, PASSED],
  ["204 with a length", "HTTP/1.1 204 No Content\r\nContent-Length: 2\r\n\r\n", /^204 $/],
  ["304 with a length", "HTTP/1.1 304 Not Modified\r\nContent-Length: 2\r\n\r\n", /^304 $/],
  [
    "early hints",
    `HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n${OK}${BODY}`,
    /^103 200 ok$/,
    { nginx: /^Error|200 ok$/ },
  ],
  ["different lengths", `${OK}Content-Length: 1\r\n${BODY}`, REJECTED, { nginx: EITHER }],
  ["a negative length", `${OK}Content-Length: -2\r\n\r\nok`, REJECTED, { nginx: EITHER }],
  [
    "an unknown coding",
    OK + CHUNKS.replace("chunked", "gzip, chunked"),
    REJECTED,
    { nginx: EITHER },
  ],
  ["a truncated body", `${OK}Content-Length: 9\r\n\r\nok`, /^Error/],
];

export const HOST = "shop.example.com";
export const request = (start: string, ...headers: string[]): string =>
  [`${start} HTTP/1.1`, `Host: ${HOST}`, ...headers, "Connection: close", "", ""].join("\r\n");
const forwardedFor = (...lines: string[]): string =>
  request("GET /", ...lines.map((line) => `X-Forwarded-For: ${line}`));
const hops = (count: number): string => `Via: ${Array(count).fill("1.1 rimrock").join(", ")}`;

/** What a visitor sends; then its status, the service that got the request, and the head there. */
export const REQUESTS: readonly [name: string, bytes: string, gets: RegExp, except?: Exceptions][] =
  [
    ...Object.entries({
      "/api": "api",
      "/api?a=/../": "api",
      "/api/a": "api",
      "/apiary": "site",
      "/API": "site",
      "/docs": "docs",
      "/docs/": "docs",
      "/docs.pdf": "site",
      "/labeled": "label",
      "/two": "bare",
      "/two?a": "bare",
      "/two/": "slash",
      "/two/a": "slash",
      "/healthz": "site",
    }).map(([path, to]): [string, string, RegExp] => [
      path,
      request(`GET ${path}`),
      RegExp(`^200 ${to} `),
    ]),
    ...["/api/../a", "/api/%2E./a", "/api/..;/a", "/api/..\\a", "/a/../api/b"].map(
      (path): [string, string, RegExp] => [path, request(`GET ${path}`), /^400 $|^200 site /],
    ),
    ["escapes in the path", request("GET /a%2Fb//c?d=%20"), /^200 site GET \/a%2Fb\/\/c\?d=%20 /],
    [
      "a host with a final dot",
      request("GET /").replace(HOST, `${HOST}.:80`),
      /^200 site/,
      { Caddy: /^503 $/ },
    ],
    ["an invalid host", request("GET /").replace(HOST, `${HOST}:80@other.example`), /^400 $/],
    ["two hosts", request("GET /", "Host: other.example"), /^400 $/],
    ["an absolute target", request(`GET http://${HOST}/api`), /^200 api/],
    [
      "an absolute target beside another host",
      request(`GET http://${HOST}/`).replace(`Host: ${HOST}`, "Host: other.example"),
      /^200 site(?!.*other)|^400 $/s,
    ],
    ["OPTIONS *", request("OPTIONS *"), /^200/, { nginx: /^400 $/ }],
    ["an extension method", request("BAN /"), /^200 site BAN/, { router: /^400 $/ }],
    ["different lengths", request("POST /", "Content-Length: 0", "Content-Length: 1"), /^400 $/],
    ["a space before a colon", request("GET /", "Content-Length : 0"), /^400 $/],
    [
      "a header that Connection names",
      request("GET /", "X-Hop: 1").replace("close", "close, X-Hop"),
      /^200(?!.*x-hop: 1)/is,
      { HAProxy: /x-hop: 1/i, nginx: /x-hop: 1/i },
    ],
    ["Via", request("GET /", "Via: 1.0 first"), /via: 1.0 first(, |\r\n.*via: )1.1 rimrock\r/is],
    [
      "an offer of HTTP/2",
      request("GET /", "Upgrade: h2c").replace("close", "close, Upgrade"),
      /^200(?!.*h2c)/s,
    ],
    ["a proxy's credentials", request("GET /", "Proxy-Authorization: a"), /^200(?!.*proxy-auth)/is],
    [
      "an escaped prefix",
      request("GET /%61pi"),
      /^200 site/,
      { nginx: /^200 api/, Caddy: /^200 api/ },
    ],
    ...["192.0.2.1", "[::1]:80", "localhost:80"].map((host): [string, string, RegExp] => [
      `/healthz at ${host}`,
      request("GET /healthz?a").replace(HOST, host),
      /^200 $/,
    ]),
    ["/healthz without a host", "OPTIONS /healthz HTTP/1.0\r\n\r\n", /^200 $/],
    [
      "/healthz at an unknown host",
      request("GET /healthz").replace(HOST, "gone.example"),
      /^404 $/,
      generated(/^503 $/),
    ],
    [
      "loopback hops in several lines",
      forwardedFor("10.0.0.1, 192.0.2.7, 127.0.0.3", "127.0.0.4", "127.0.0.5, 127.0.0.6"),
      /for: 192.0.2.7, 127.0.0.1\r/i,
    ],
    [
      "an invalid hop",
      forwardedFor("10.0.0.1, 127.0.0.1, unknown, 127.0.0.1"),
      /^200(?!.*10.0.0.1)/s,
    ],
    [
      "thousands of forged hops",
      forwardedFor(`${"127.1,".repeat(5_000)}192.0.2.7`),
      /for: 192.0.2.7, 127.0.0.1\r/i,
    ],
    ["15 proxies", request("GET /", hops(15)), /^200/],
    ["a loop", request("GET /", hops(16)), /^508 $/],
    [
      "Max-Forwards: 3",
      request("OPTIONS /", "Max-Forwards: 3"),
      /max-forwards: 2/i,
      generated(/max-forwards: 3/i),
    ],
    [
      "Max-Forwards: 0",
      request("OPTIONS /", "Max-Forwards: 0"),
      /^200 $/,
      generated(/max-forwards: 0/i),
    ],
  ];

/** As a proxy passes it on that writes only X-Forwarded-For and X-Forwarded-Proto. */
export const FORWARDED = request(
  "GET /",
  "X_Forwarded_Host: other.example",
  "X_Forwarded_Proto: http",
  "X-Forwarded-For: 10.0.0.1,192.0.2.7, 127.0.0.1",
  "X-Forwarded-Proto: https",
  ...[
    "X-Forwarded-Host",
    "X-Forwarded-Port",
    "X-Forwarded-Prefix",
    "X-Forwarded-Ssl",
    "Forwarded",
    "X-Real-IP",
    "CF-Connecting-IP",
    "True-Client-IP",
    "Client-IP",
    "Forwarded-For",
    "X-Scheme",
    "X-Original-Forwarded-For",
    "X_Forwarded_For",
    "X-Real_IP",
  ].map((name) => `${name}: 10.0.0.1`),
);
