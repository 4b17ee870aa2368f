/** The platform's types leave out Node's modules. */
declare module "node:async_hooks" {
  export class AsyncLocalStorage<T> {
    getStore(): T | undefined;
    run<Args extends unknown[], R>(store: T, work: (...args: Args) => R, ...args: Args): R;
  }
}
