/**
 * The class reserved for built-in frameworks; nothing binds or calls it. A deployment cannot roll
 * back across a new class, so wrangler.toml declares this one together with the directory's.
 */

import { DurableObject } from "cloudflare:workers";

export class FrameworkObject extends DurableObject {}
