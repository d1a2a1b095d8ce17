/**
 * A client that is pinned to one node and records its operations in the history.
 *
 * Several logical processes share the connection by pipelining. Each one has at most one command in flight,
 * and continues under a new process number after an unknown outcome. The client reconnects when needed, but
 * never retries a command.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Address, RespClient } from '../testkit/resp-client.js';
import type { RespReply } from '../testkit/resp-parser.js';
import type { Value } from './history.js';
import type { Pacer } from './pacer.js';
import type { Recorder } from './recorder.js';

export interface Request {
  readonly f: string;
  readonly key: string;
  readonly value: Value;
  /**
   * Commands sent just before `args`, such as a transaction up to its EXEC. An error in any of them also
   * shows in the last reply.
   */
  readonly before?: readonly (readonly string[])[];
  readonly args: readonly string[];
  /** Extracts the value from a reply. Returns undefined if the reply is impossible for this command. */
  readonly valueOf: (reply: RespReply) => Value | undefined;
}

export type Result =
  | { readonly kind: 'ok'; readonly value: Value }
  | { readonly kind: 'fail' | 'unknown' }
  /** There was no connection, so nothing was invoked. */
  | { readonly kind: 'unreachable' };

export interface LogicalProcess {
  process: number;
}

/** Pause after an error, because a degraded node rejects requests very quickly. */
const PAUSE_MS = 50;

export class PinnedClient {
  private connection: RespClient | undefined;
  private connecting: Promise<void> | undefined;

  /**
   * `node` is the node's number in the history. `onAnomaly` is called for replies that are impossible for
   * their command.
   */
  constructor(
    private readonly recorder: Recorder,
    private readonly node: number,
    private readonly address: Address,
    private readonly timeoutMs: number,
    private readonly onAnomaly: (text: string) => void,
    /** Table to select on each new connection, or undefined for the default table. */
    private readonly table?: string,
    private readonly pacer?: Pacer,
  ) {}

  newProcess(): LogicalProcess {
    return { process: this.recorder.newProcess() };
  }

  async perform(worker: LogicalProcess, request: Request): Promise<Result> {
    if (this.pacer) await this.pacer.waitForTurn();
    const connection = await this.connected();
    if (!connection) return { kind: 'unreachable' };
    const { f, key, value, args } = request;
    const invoked = { process: worker.process, node: this.node, f, key };
    this.recorder.invoke(worker.process, this.node, f, key, value);
    for (const earlier of request.before ?? []) void connection.call(...earlier);
    const outcome = await connection.call(...args);
    if (outcome.kind === 'fail') {
      this.recorder.complete('fail', invoked, value, outcome.error);
      await sleep(PAUSE_MS);
      return { kind: 'fail' };
    }
    const output = outcome.kind === 'ok' ? request.valueOf(outcome.reply) : undefined;
    if (output !== undefined) {
      this.recorder.complete('ok', invoked, output);
      return { kind: 'ok', value: output };
    }
    const error =
      outcome.kind === 'ok'
        ? `unexpected reply to ${args[0]}: ${JSON.stringify(outcome.reply)}`
        : outcome.error;
    if (outcome.kind === 'ok' || error.startsWith('protocol:')) this.onAnomaly(`node ${this.node}: ${error}`);
    this.recorder.complete('info', invoked, value, error);
    worker.process = this.recorder.newProcess();
    await sleep(PAUSE_MS);
    return { kind: 'unknown' };
  }

  close(): void {
    this.connection?.close();
  }

  private async connected(): Promise<RespClient | undefined> {
    if (this.connection?.isOpen) return this.connection;
    this.connecting ??= this.connect().finally(() => {
      this.connecting = undefined;
    });
    await this.connecting;
    return this.connection?.isOpen ? this.connection : undefined;
  }

  private async connect(): Promise<void> {
    try {
      const connection = await RespClient.connect(this.address, this.timeoutMs);
      // No command may go to the wrong table, so a node that does not know the table yet is treated as down.
      const isSelected =
        this.table === undefined || (await connection.call('SELECT', this.table)).kind === 'ok';
      if (!isSelected) connection.close();
      this.connection = isSelected ? connection : undefined;
      if (!isSelected) await sleep(PAUSE_MS);
    } catch {
      this.connection = undefined;
      await sleep(PAUSE_MS);
    }
  }
}

export const readReply = (reply: RespReply): Value | undefined => {
  if (reply.kind === 'null') return null;
  return reply.kind === 'bulk' ? reply.text : undefined;
};
export const okReply = (reply: RespReply): Value | undefined =>
  reply.kind === 'simple' && reply.text === 'OK' ? 'OK' : undefined;
export const integerReply = (reply: RespReply): Value | undefined =>
  reply.kind === 'integer' ? reply.value : undefined;

export const readRequest = (key: string): Request => ({
  f: 'read',
  key,
  value: null,
  args: ['GET', key],
  valueOf: readReply,
});
