/** HTTP requests and calls between objects, as bad as the faults have it. */
import type { Environment } from "./environment.ts";

/** The side that serves: it answers once, or its connection breaks. */
export interface Answering<A> {
  readonly respond: (answer: A) => void;
  readonly broken: () => void;
}

interface Request<A> {
  readonly timeoutMs: number;
  /** True while nothing gets through between the two. */
  readonly isCut?: () => boolean;
  readonly serve: (answering: Answering<A>) => void;
  /** Once. Undefined: no answer; whether the request was served is not known. */
  readonly done: (answer: A | undefined) => void;
}

/** One HTTP request. Without faults it is served once and answered. */
export function request<A>(
  world: Environment,
  { timeoutMs, isCut, serve, done }: Request<A>,
): void {
  const { clock } = world;
  let open = true;
  const finish = (answer: A | undefined): void => {
    if (!open) return;
    open = false;
    timeout.cancelled = true;
    done(answer);
  };
  const timeout = clock.after(timeoutMs, () => finish(undefined));
  // A connection that breaks is mostly noticed at once, but not always.
  const breaks = (): void => {
    if (world.dice("break").below(3) > 0)
      clock.after(world.delayMs("back"), () => finish(undefined));
  };
  const arrive = (): void => {
    if (isCut?.() === true) return;
    const lost = world.fault("answerLost");
    serve({
      respond: (answer) => {
        if (lost) breaks();
        else if (isCut?.() !== true) clock.after(world.delayMs("back"), () => finish(answer));
      },
      broken: () => clock.after(world.delayMs("back"), () => finish(undefined)),
    });
  };
  if (world.fault("requestLost")) breaks();
  else clock.after(world.delayMs("there"), arrive);
  if (world.fault("requestDuplicated")) clock.after(world.between("again", 1, 20_000), arrive);
}

/** One call between two objects. If it fails, it may or may not have been carried out. */
export function rpc<A>(world: Environment, call: () => Promise<A>): Promise<A> {
  const fails = world.fault("rpcFailed");
  const arrives = !fails || world.dice("rpc").below(2) === 0;
  const travel = (then: () => void) => world.clock.after(world.delayMs("rpc"), then);
  return new Promise((resolve, reject) => {
    const fail = () => travel(() => reject(new Error("the call failed")));
    const respond = (answer: A) => (fails ? fail() : travel(() => resolve(answer)));
    if (arrives) travel(() => call().then(respond, fail));
    else fail();
  });
}
