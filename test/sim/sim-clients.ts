/**
 * The clients of a run: each on one node, with several commands under way, connecting again when its connection is gone.
 *
 * A command without a reply when its connection ends is of unknown fate, and nothing is asked again. A session's name is new with
 * each connection.
 *
 * Behind some commands it asks for a word of its own. Each request has one answer: with one too few or too many that word is not where it
 * belongs.
 */

import type { Reply } from '../../src/resp/reply.js';
import type { Random } from '../../src/runtime/random.js';
import type { Fate } from './history.js';
import type { ScheduledEvent, Scheduler } from './scheduler.js';
import type { ClientConnection, ClientEvents } from './sim-client.js';
import { type Command, encodeCommand } from './workload.js';

export interface ClientsWorld {
  readonly scheduler: Scheduler;
  /** undefined while the machine refuses connections. */
  connect(machine: number, events: ClientEvents): ClientConnection | undefined;
  counted(what: string): void;
  /** A client heard what became of its command. */
  settled(argv: readonly string[], fate: Fate): void;
}

export interface ClientSettings {
  readonly pipeline: number;
  readonly thinkUsMax: number;
  /** READONLY: its reads are served by the replica of its own node. */
  readonly readsHere?: boolean;
  /** The one that it selects; else the default one. */
  readonly table?: string;
}

/** What a client is to do: ask this, look again then, or ask nothing more. */
export type Next = Command | { readonly againAtUs: number } | undefined;

/** By then each request has its answer, or its connection is closed, whatever has struck meanwhile. */
const PATIENCE_US = 60_000_000;
const RECONNECT_US_MAX = 60_000;
/** One batch of commands in so many has a word behind it. */
const WORD_EVERY = 4;
const ECHO = 'ECHO';

export class SimClient {
  private connection: ClientConnection | undefined;
  private readonly waiting: Command[] = [];
  /** Of the connection. */
  private words = 0;
  /** After MULTI. */
  private isQueueing = false;
  private sessions = 0;
  /** Replies taken in, for telling whether there was one in time. */
  private replied = 0;
  private stopped = false;
  private pause: ScheduledEvent | undefined;

  constructor(
    private readonly number: number,
    private readonly machine: number,
    private readonly world: ClientsWorld,
    private readonly random: Random,
    private readonly settings: ClientSettings,
    /** What to ask next; undefined: nothing more. */
    private readonly next: (session: string) => Next,
  ) {}

  /** Writes among what it waits for, of unknown fate so far. */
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
    this.later(RECONNECT_US_MAX, 'client starts', () => this.act());
  }

  /** Asks for nothing more; what is under way goes on. */
  stop(): void {
    this.stopped = true;
  }

  /** Ends its pause. */
  hurry(): void {
    this.pause?.cancel();
    this.act();
  }

  /** The network takes the connection; false when there is none. */
  disconnect(): boolean {
    if (this.connection === undefined) return false;
    this.connection.abort();
    this.lost();
    return true;
  }

  private get session(): string {
    return `c${this.number}s${this.sessions}`;
  }

  private act(): void {
    if (this.stopped) return;
    let quietUs = 0;
    if (this.connection === undefined) this.connect();
    else if (this.waiting.length < this.settings.pipeline) quietUs = this.ask();
    const thinkUs = this.connection === undefined ? RECONNECT_US_MAX : this.settings.thinkUsMax;
    this.later(thinkUs, 'client acts', () => this.act(), quietUs);
  }

  private connect(): void {
    this.sessions++;
    this.isQueueing = false;
    const { session } = this;
    const current = (): boolean => this.session === session;
    this.connection = this.world.connect(this.machine, {
      reply: (reply) => current() && this.take(reply),
      closed: () => current() && this.lost(),
    });
    const { readsHere, table } = this.settings;
    if (readsHere === true) this.begin(READONLY);
    if (table !== undefined) this.begin(selectOf(table));
  }

  /** Said before anything else on a new connection. */
  private begin(command: Command): void {
    if (this.connection === undefined) return;
    this.waiting.push(command);
    this.connection.send(encodeCommand(command.argv));
  }

  /** Answers how long there will be nothing to ask. */
  private ask(): number {
    const commands: Command[] = [];
    let quietUs = 0;
    for (let left = 1 + this.random.below(this.settings.pipeline - this.waiting.length); left > 0; left--) {
      const next = this.next(this.session);
      if (next === undefined) this.stopped = true;
      else if ('againAtUs' in next) quietUs = next.againAtUs - this.world.scheduler.nowUs;
      else commands.push(next);
      if (commands.length === 0) return quietUs;
    }
    for (const { argv } of commands)
      this.isQueueing = argv[0] === 'MULTI' || (this.isQueueing && argv[0] !== 'EXEC');
    if (!this.isQueueing && this.random.below(WORD_EVERY) === 0) commands.push(this.ownWord());
    this.waiting.push(...commands);
    this.connection!.send(Buffer.concat(commands.map((command) => encodeCommand(command.argv))));
    this.expectReply();
    return quietUs;
  }

  private ownWord(): Command {
    const word = `${this.session}w${++this.words}`;
    const settle = (_fate: Fate, reply: Reply | undefined): void => {
      const isOwn = reply === undefined || (reply.kind === 'bulk' && reply.bytes.toString() === word);
      if (!isOwn)
        throw new Error(`the answer to ECHO ${word} is another request's: ${JSON.stringify(reply)}`);
    };
    return { argv: [ECHO, word], settle };
  }

  private expectReply(): void {
    const { replied, session } = this;
    this.world.scheduler.after(PATIENCE_US, 'client patience', undefined, () => {
      const [oldest] = this.waiting;
      if (this.session === session && this.replied === replied && oldest !== undefined)
        throw new Error(
          `${oldest.argv.join(' ').slice(0, 100)} got neither an answer nor a closed connection`,
        );
    });
  }

  private take(reply: Reply): void {
    this.replied++;
    const command = this.waiting.shift();
    if (command === undefined) throw new Error(`a reply that nobody asked for: ${JSON.stringify(reply)}`);
    if (command.argv[0] === ECHO) return command.settle('done', reply);
    const fate = fateOf(command, reply);
    this.world.counted(`commands ${fate}`);
    this.world.settled(command.argv, fate);
    command.settle(fate, reply);
  }

  private lost(): void {
    this.connection = undefined;
    this.world.counted('connections lost');
    for (const command of this.waiting.splice(0)) {
      this.world.counted('commands unknown');
      command.settle('unknown', undefined);
    }
  }

  private later(usMax: number, kind: string, run: () => void, atLeastUs = 0): void {
    this.pause = this.world.scheduler.after(atLeastUs + this.random.below(usMax), kind, undefined, run);
  }
}

const READONLY: Command = { argv: ['READONLY'], settle: () => {} };

/** Else what follows would go to another table. */
function selectOf(table: string): Command {
  const settle = (fate: Fate): void => {
    if (fate === 'refused') throw new Error(`SELECT ${table} was refused`);
  };
  return { argv: ['SELECT', table], settle };
}

/** These say that nothing happened and nothing will. */
const REJECTIONS = ['CLUSTERDOWN', 'TRYAGAIN', 'LOADING', 'EXECABORT', 'MISCONF the disk is nearly full'];

export function fateOf(command: Command, reply: Reply): Fate {
  if (reply.kind !== 'error') return 'done';
  if (command.mayReply !== undefined && reply.text.startsWith(command.mayReply)) return 'done';
  if (reply.text.startsWith('UNCERTAIN')) return 'unknown';
  if (REJECTIONS.some((rejection) => reply.text.startsWith(rejection))) return 'refused';
  throw new Error(`${command.argv.join(' ').slice(0, 100)} was answered ${reply.text}`);
}
