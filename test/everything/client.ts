/** A client of the workload. It pipelines operations, classifies their results, and reconnects to a random node. */
import type { Reply } from '../../src/resp/reply.js';
import type { Random } from '../../src/runtime/random.js';
import { encodeRequest } from '../../testkit/resp-client.js';
import { show } from '../commands/harness.js';
import { USER } from './acl.js';
import {
  type Caller,
  describeLine,
  encode,
  type Line,
  type Operation,
  type Result,
  specOf,
  toArgv,
} from './operations.js';
import type { Link, Target } from './target.js';

/** The errors that say nothing about the data, and promise that the command was not executed. */
const NOT_EXECUTED =
  /^(CLUSTERDOWN|TRYAGAIN|LOADING|ERR the selected table was dropped|ERR no database is selected)/;
const RETRY_MS = 100;
const ATTEMPTS_MAX = 300;

export class Client implements Caller {
  private link: Link | undefined;
  private waiting: ((reply: Reply | undefined) => void)[] = [];
  private hasWatchFailed = false;

  constructor(
    private readonly target: Target,
    private readonly random: Random,
    readonly number: number,
    readonly isRestricted = false,
  ) {}

  get isConnected(): boolean {
    return this.link !== undefined;
  }

  /** Connects if necessary, and selects the table. */
  async select(table: string, readsFromFollowers = false): Promise<void> {
    await this.query(table, [readsFromFollowers ? 'readonly' : 'readwrite']);
  }

  /** Sends an idempotent command until it is executed. Throws if the reply is any other error. */
  async query(table: string, line: Line): Promise<Reply> {
    const reply = await this.queryOrError(table, line);
    if (reply.kind === 'error') throw new Error(`${describeLine(line)} in ${table}: ${reply.text}`);
    return reply;
  }

  async queryOrError(table: string, line: Line): Promise<Reply> {
    for (let attempt = 1; ; attempt++) {
      if (!this.isConnected) await this.connect();
      const replies = await this.send([['select', table], line]);
      if (replies[0]?.kind === 'simple' && replies[1] !== undefined && !isInconclusive(replies[1]))
        return replies[1];
      if (attempt === ATTEMPTS_MAX)
        throw new Error(`${describeLine(line)} is still rejected: ${replies.map((one) => one && show(one))}`);
      await this.target.sleep(RETRY_MS);
    }
  }

  /** Sends the operation at once, even if earlier ones are still in flight. */
  async perform(operation: Operation): Promise<Result> {
    const lines = encode(operation);
    const replies = await this.send(lines);
    const reply = replies.at(-1);
    const { hasWatchFailed } = this;
    if (operation.kind === 'watch') this.hasWatchFailed = reply?.kind === 'error';
    if (operation.kind === 'multi') this.hasWatchFailed = false;
    if (reply === undefined) return { kind: 'unknown', error: 'the connection was closed' };
    if (reply.kind === 'error') {
      if (reply.text.startsWith('UNCERTAIN')) return { kind: 'unknown', error: reply.text };
      const rejection = replies.find(
        (one, at) => one?.kind === 'error' && (NOT_EXECUTED.test(one.text) || lines[at]![0] === 'select'),
      );
      if (rejection?.kind === 'error') return { kind: 'rejected', error: rejection.text };
      if (operation.kind === 'watch' || (operation.kind === 'multi' && hasWatchFailed))
        return { kind: 'rejected', error: reply.text };
    }
    if (operation.kind !== 'multi' || reply.kind !== 'array') return { kind: 'done', reply };
    const items = reply.items.filter((_, at) => lines[at + 1]![0] !== 'select');
    return { kind: 'done', reply: { kind: 'array', items } };
  }

  /** A reply is undefined if the connection closed first. */
  send(lines: readonly Line[]): Promise<(Reply | undefined)[]> {
    if (this.link === undefined) return Promise.resolve(lines.map(() => undefined));
    for (const line of lines) this.target.count(`command ${specOf(line)?.name}`);
    this.link.send(Buffer.concat(lines.map((line) => encodeRequest(toArgv(line)))));
    return Promise.all(lines.map(() => new Promise<Reply | undefined>((done) => this.waiting.push(done))));
  }

  close(): void {
    this.link?.abort();
    this.onClosed();
  }

  private async connect(): Promise<void> {
    const node = 1 + this.random.below(this.target.nodes);
    this.link = await this.target.connect(node, {
      reply: (reply) => this.waiting.shift()!(reply),
      closed: () => this.onClosed(),
    });
    if (this.isConnected) this.target.log(`client ${this.number} connects to node ${node}`);
    if (this.isRestricted && (await this.send([['auth', USER, 'any']]))[0]?.kind !== 'simple') this.close();
  }

  private onClosed(): void {
    this.link = undefined;
    this.hasWatchFailed = false;
    for (const done of this.waiting.splice(0)) done(undefined);
  }
}

export function isInconclusive(reply: Reply): boolean {
  return reply.kind === 'error' && (NOT_EXECUTED.test(reply.text) || reply.text.startsWith('UNCERTAIN'));
}
