/**
 * A simulated client. It connects to one node, pipelines commands, and reconnects when its connection breaks.
 *
 * A command that has no reply when the connection closes has an unknown outcome, and is never retried. Each
 * connection gets a new session name.
 *
 * Some batches end with an ECHO of a unique marker. If the server sends one reply too many or too few, the
 * marker arrives at the wrong position.
 */

import type { Reply } from '../../src/resp/reply.js';
import type { Random } from '../../src/runtime/random.js';
import type { ClientConnection, ClientEvents } from './client-connection.js';
import type { Outcome } from './history.js';
import type { ScheduledEvent, Scheduler } from './scheduler.js';
import { type Command, encodeCommand } from './workload.js';

export interface ClientDeps {
  readonly scheduler: Scheduler;
  /** Returns undefined while the machine does not accept connections. */
  connect(machine: number, events: ClientEvents): ClientConnection | undefined;
  counted(what: string): void;
  /** Called when a client learns the outcome of a command. */
  settled(argv: readonly string[], outcome: Outcome): void;
}

export interface ClientSettings {
  readonly pipeline: number;
  readonly thinkUsMax: number;
  /** Sends READONLY, so that reads are served by the node's local replica. */
  readonly readsLocally?: boolean;
  /** Table to select, or undefined for the default table. */
  readonly table?: string;
}

/** A client's next action: send a command, wait until a given time, or stop (undefined). */
export type NextAction = Command | { readonly againAtUs: number } | undefined;

/** Within this time, every request must get a reply or lose its connection, whatever faults occur. */
const REPLY_TIMEOUT_US = 60_000_000;
const RECONNECT_US_MAX = 60_000;
/** One in this many batches ends with an ECHO. */
const ECHO_EVERY = 4;
const ECHO = 'ECHO';

export class SimClient {
  private connection: ClientConnection | undefined;
  private readonly waiting: Command[] = [];
  /** Number of ECHO markers sent so far. */
  private echoCount = 0;
  /** True between MULTI and EXEC. */
  private isQueueing = false;
  private sessions = 0;
  /** Number of replies received, used to detect a stalled connection. */
  private replied = 0;
  private stopped = false;
  private pause: ScheduledEvent | undefined;

  constructor(
    private readonly number: number,
    private readonly machine: number,
    private readonly deps: ClientDeps,
    private readonly random: Random,
    private readonly settings: ClientSettings,
    /** Supplies the client's next action. */
    private readonly next: (session: string) => NextAction,
  ) {}

  /** Number of writes that are waiting for a reply. */
  get writesWaiting(): number {
    return this.waiting.filter(({ argv: [name] }) => name !== ECHO && !name!.endsWith('GET')).length;
  }

  get isBlocked(): boolean {
    return this.waiting.some(({ argv: [name] }) => /^B[LRZ]/.test(name!));
  }

  get idle(): boolean {
    return this.waiting.length === 0;
  }

  get ended(): boolean {
    return this.stopped && this.idle;
  }

  start(): void {
    this.later(RECONNECT_US_MAX, 'client starts', () => this.step());
  }

  /** Stops sending commands. Commands in flight still complete. */
  stop(): void {
    this.stopped = true;
  }

  /** Ends the client's think time early. */
  skipPause(): void {
    this.pause?.cancel();
    this.step();
  }

  /** Breaks the connection. Returns false if there is none. */
  disconnect(): boolean {
    if (this.connection === undefined) return false;
    this.connection.abort();
    this.onDisconnect();
    return true;
  }

  private get session(): string {
    return `c${this.number}s${this.sessions}`;
  }

  private step(): void {
    if (this.stopped) return;
    let quietUs = 0;
    if (this.connection === undefined) this.connect();
    else if (this.waiting.length < this.settings.pipeline) quietUs = this.sendBatch();
    const thinkUs = this.connection === undefined ? RECONNECT_US_MAX : this.settings.thinkUsMax;
    this.later(thinkUs, 'client acts', () => this.step(), quietUs);
  }

  private connect(): void {
    this.sessions++;
    this.isQueueing = false;
    const { session } = this;
    const current = (): boolean => this.session === session;
    this.connection = this.deps.connect(this.machine, {
      reply: (reply) => current() && this.onReply(reply),
      closed: () => current() && this.onDisconnect(),
    });
    const { readsLocally, table } = this.settings;
    if (readsLocally === true) this.sendSetup(READONLY);
    if (table !== undefined) this.sendSetup(selectCommand(table));
  }

  /** Sends a setup command at the start of a new connection. */
  private sendSetup(command: Command): void {
    if (this.connection === undefined) return;
    this.waiting.push(command);
    this.connection.send(encodeCommand(command.argv));
  }

  /** Sends the next batch of commands. Returns how long the client should stay idle. */
  private sendBatch(): number {
    const commands: Command[] = [];
    let quietUs = 0;
    for (let left = 1 + this.random.below(this.settings.pipeline - this.waiting.length); left > 0; left--) {
      const next = this.next(this.session);
      if (next === undefined) this.stopped = true;
      else if ('againAtUs' in next) quietUs = next.againAtUs - this.deps.scheduler.nowUs;
      else commands.push(next);
      if (commands.length === 0) return quietUs;
    }
    for (const { argv } of commands)
      this.isQueueing = argv[0] === 'MULTI' || (this.isQueueing && argv[0] !== 'EXEC');
    if (!this.isQueueing && this.random.below(ECHO_EVERY) === 0) commands.push(this.echoCommand());
    this.waiting.push(...commands);
    this.connection!.send(Buffer.concat(commands.map((command) => encodeCommand(command.argv))));
    this.expectReply();
    return quietUs;
  }

  private echoCommand(): Command {
    const marker = `${this.session}w${++this.echoCount}`;
    const settle = (_outcome: Outcome, reply: Reply | undefined): void => {
      const isOwn = reply === undefined || (reply.kind === 'bulk' && reply.bytes.toString() === marker);
      if (!isOwn)
        throw new Error(`the reply to ECHO ${marker} belongs to another request: ${JSON.stringify(reply)}`);
    };
    return { argv: [ECHO, marker], settle };
  }

  private expectReply(): void {
    const { replied, session } = this;
    this.deps.scheduler.after(REPLY_TIMEOUT_US, 'client patience', undefined, () => {
      const [oldest] = this.waiting;
      if (this.session === session && this.replied === replied && oldest !== undefined)
        throw new Error(`${oldest.argv.join(' ').slice(0, 100)} got neither a reply nor a closed connection`);
    });
  }

  private onReply(reply: Reply): void {
    this.replied++;
    const command = this.waiting.shift();
    if (command === undefined)
      throw new Error(`received a reply without a request: ${JSON.stringify(reply)}`);
    if (command.argv[0] === ECHO) return command.settle('done', reply);
    const outcome = outcomeOf(command, reply);
    this.deps.counted(`commands ${outcome}`);
    this.deps.settled(command.argv, outcome);
    command.settle(outcome, reply);
  }

  private onDisconnect(): void {
    this.connection = undefined;
    this.deps.counted('connections lost');
    for (const command of this.waiting.splice(0)) {
      this.deps.counted('commands unknown');
      command.settle('unknown', undefined);
    }
  }

  private later(usMax: number, kind: string, run: () => void, atLeastUs = 0): void {
    this.pause = this.deps.scheduler.after(atLeastUs + this.random.below(usMax), kind, undefined, run);
  }
}

const READONLY: Command = { argv: ['READONLY'], settle: () => {} };

/**
 * Returns a SELECT that fails the run if it is rejected, because later commands would go to the wrong table.
 */
function selectCommand(table: string): Command {
  const settle = (outcome: Outcome): void => {
    if (outcome === 'refused') throw new Error(`SELECT ${table} was rejected`);
  };
  return { argv: ['SELECT', table], settle };
}

/** Errors that guarantee that the command had no effect. */
const REJECTIONS = ['CLUSTERDOWN', 'TRYAGAIN', 'LOADING', 'EXECABORT', 'MISCONF the disk is nearly full'];

export function outcomeOf(command: Command, reply: Reply): Outcome {
  if (reply.kind !== 'error') return 'done';
  if (command.allowedError !== undefined && reply.text.startsWith(command.allowedError)) return 'done';
  if (reply.text.startsWith('UNCERTAIN')) return 'unknown';
  if (REJECTIONS.some((rejection) => reply.text.startsWith(rejection))) return 'refused';
  throw new Error(`${command.argv.join(' ').slice(0, 100)} returned an unexpected error: ${reply.text}`);
}
