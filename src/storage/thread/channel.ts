/**
 * Remote procedure calls between two threads, in both directions. Calls start in the order in which they are made.
 *
 * Buffers are copied rather than transferred. Once a thread has transferred one, V8 checks on every access to any
 * buffer whether it is still there, which makes loops over bytes up to twice as slow.
 */

import type { MessagePort, Worker } from 'node:worker_threads';
import { ChurnMap } from '../../util/churn-map.js';
import { ErrorCopies, type ErrorCopy } from './error-copies.js';

type Message =
  | { readonly kind: 'call'; readonly id: number; readonly method: string; readonly value: unknown }
  | { readonly kind: 'notice'; readonly method: string; readonly value: unknown }
  | { readonly kind: 'result'; readonly id: number; readonly value: unknown }
  | { readonly kind: 'error'; readonly id: number; readonly value: ErrorCopy };

type Argument<Method> = Method extends (argument: infer Value) => unknown ? Value : never;
type Result<Method> = Method extends (argument: never) => infer Value ? Awaited<Value> : never;
export type Port = MessagePort | Worker;

/** `Remote` has the methods of the other side. Each takes at most one argument. */
export class Channel<Remote> {
  readonly errors = new ErrorCopies();
  private readonly pending = new ChurnMap<
    number,
    { resolve(value: never): void; reject(error: Error): void }
  >();
  private lastId = 0;
  private failure: Error | undefined;

  constructor(
    private readonly port: Port,
    private readonly local: object,
  ) {
    port.on('message', (message: Message) => this.receive(message));
  }

  call<Name extends keyof Remote & string>(
    method: Name,
    value?: Argument<Remote[Name]>,
  ): Promise<Result<Remote[Name]>> {
    if (this.failure !== undefined) return Promise.reject(this.failure);
    return new Promise((resolve, reject) => {
      this.pending.set(++this.lastId, { resolve, reject });
      this.post({ kind: 'call', id: this.lastId, method, value });
    });
  }

  /** Like `call`, for a method that cannot fail and has no result. */
  notify<Name extends keyof Remote & string>(method: Name, value?: Argument<Remote[Name]>): void {
    if (this.failure === undefined) this.post({ kind: 'notice', method, value });
  }

  /** Rejects all pending and future calls. */
  close(failure: Error): void {
    this.failure ??= failure;
    for (const [, { reject }] of this.pending) reject(failure);
    this.pending.clear();
  }

  private receive(message: Message): void {
    if (message.kind === 'notice') return void this.invoke(message.method, message.value);
    if (message.kind === 'call') return void this.serve(message.id, message.method, message.value);
    const call = this.pending.get(message.id);
    this.pending.delete(message.id);
    if (message.kind === 'result') call?.resolve(message.value as never);
    else call?.reject(this.errors.decode(message.value));
  }

  private async serve(id: number, method: string, argument: unknown): Promise<void> {
    try {
      this.post({ kind: 'result', id, value: await this.invoke(method, argument) });
    } catch (error) {
      this.post({ kind: 'error', id, value: this.errors.encode(error) });
    }
  }

  private invoke(method: string, argument: unknown): unknown {
    return (this.local as Record<string, (argument: unknown) => unknown>)[method]!(argument);
  }

  private post(message: Message): void {
    this.port.postMessage(message, []);
  }
}
