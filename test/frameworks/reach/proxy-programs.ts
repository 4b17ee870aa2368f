/** How to run the real proxies on a generated file named `config`. */
import { caddy } from "../../../agent/cli/commands/service/proxy/caddy.ts";
import { haproxy } from "../../../agent/cli/commands/service/proxy/haproxy.ts";
import { nginx } from "../../../agent/cli/commands/service/proxy/nginx.ts";

const NGINX = "nginx -p $PWD -c config -e stderr -g 'daemon off; pid pid;'";
export const programs = [
  {
    name: "HAProxy",
    program: haproxy,
    check: "haproxy -c -dW -f config",
    run: "haproxy -f config",
    around: (text: string) => text,
  },
  {
    name: "nginx",
    program: nginx,
    check: `${NGINX} -t`,
    run: NGINX,
    around: (text: string) => `events {} http { access_log off;\n${text}}`,
  },
  {
    name: "Caddy",
    program: caddy,
    check: "caddy validate --adapter caddyfile --config config",
    run: "caddy run --adapter caddyfile --config config",
    around: (text: string) => text,
  },
];

/** Keeps Caddy off its fixed port, and nginx out of the system's folders. */
export function contained(text: string): string {
  const folders = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
    (name) => `${name}_temp_path ${name};`,
  );
  return text.replace("auto_https", "admin off\n$&").replace("http {", `$& ${folders.join(" ")}`);
}
