/**
 * Queues: some clients push unique words, others wait for them (BLPOP and its kin).
 *
 * Each word goes to one client at most; and one that was pushed is either given to somebody, or still there, or was on its way to a client
 * that never heard what became of its pop. In the end nobody may wait beside a word.
 */

import type { Reply } from '../../src/resp/reply.js';
import type { Random } from '../../src/runtime/random.js';
import type { Fate } from './history.js';
import type { Command } from './workload.js';

export interface QueueSettings {
  readonly queues: number;
}

const WAIT_SECONDS = ['0.05', '0.4', '2'];
/** A pop takes no more than so many. */
const TAKEN_MAX = 2;

export class QueueWorkload {
  private unique = 0;
  private readonly pushed = new Map<string, Fate | 'open'>();
  private readonly taken = new Set<string>();
  /** Words that pops of unknown fate may have taken, at most. */
  private mayBeLost = 0;

  constructor(
    private readonly settings: QueueSettings,
    private readonly random: Random,
  ) {}

  push(kind?: 'queue'): Command {
    const word = `word${++this.unique}`;
    this.pushed.set(word, 'open');
    const settle = (fate: Fate): void => void this.pushed.set(word, fate);
    if (kind === undefined && this.random.below(4) === 0)
      return { argv: ['ZADD', this.ranking(), `${this.unique}`, word], settle };
    const end = this.random.below(3) === 0 ? 'LPUSH' : 'RPUSH';
    return { argv: [end, this.queue(), word], settle };
  }

  pop(): Command {
    const seconds = WAIT_SECONDS[this.random.below(WAIT_SECONDS.length)]!;
    const rng = this.random.below(8);
    if (rng < 2) return this.taking('BLPOP', this.queue(), this.queue(), this.queue(), seconds);
    if (rng === 2) return this.taking('BRPOP', this.queue(), seconds);
    if (rng < 6) return this.moving(seconds);
    if (rng === 6) return this.taking('BZPOPMIN', this.ranking(), this.ranking(), seconds);
    return this.taking(
      'BLMPOP',
      seconds,
      '2',
      this.queue(),
      this.queue(),
      'LEFT',
      'COUNT',
      String(TAKEN_MAX),
    );
  }

  /** For a word in any of the queues. */
  waitLong(seconds: number, given: () => void): Command {
    const pop = this.taking('BLPOP', ...this.names('queue'), String(seconds));
    return {
      argv: pop.argv,
      settle: (fate, reply) => {
        pop.settle(fate, reply);
        if (fate === 'done' && reply!.kind !== 'null') given();
      },
    };
  }

  /** From all queues of the kind. `ended`: there was nothing left in any. */
  drain(kind: 'queue' | 'ranking', ended: () => void): Command {
    const pop = this.taking(kind === 'queue' ? 'BLPOP' : 'BZPOPMAX', ...this.names(kind), '0.2');
    return {
      argv: pop.argv,
      settle: (fate, reply) => {
        pop.settle(fate, reply);
        if (fate === 'done' && reply!.kind === 'null') ended();
      },
    };
  }

  /** Once all that is left was taken out. */
  judge(): void {
    const missing = [...this.pushed].filter(([word, fate]) => fate === 'done' && !this.taken.has(word));
    if (missing.length <= this.mayBeLost) return;
    const words = missing.map(([word]) => word).join(' ');
    throw new Error(`pushed and given to nobody, with ${this.mayBeLost} in doubt: ${words}`);
  }

  get given(): number {
    return this.taken.size;
  }

  private taking(...argv: readonly string[]): Command {
    const most = argv[0] === 'BLMPOP' ? TAKEN_MAX : 1;
    return {
      argv,
      settle: (fate, reply) => {
        if (fate === 'unknown') this.mayBeLost += most;
        if (fate === 'done') for (const word of wordsIn(reply!)) this.take(word);
      },
    };
  }

  /** The two queues may be the same, in one slot, or in different slots. */
  private moving(seconds: string): Command {
    return { argv: ['BLMOVE', this.queue(), this.queue(), 'LEFT', 'RIGHT', seconds], settle: () => {} };
  }

  private take(word: string): void {
    if (this.taken.has(word)) throw new Error(`${word} was given twice`);
    const fate = this.pushed.get(word);
    if (fate === undefined || fate === 'refused') throw new Error(`${word} was given, and never pushed`);
    this.taken.add(word);
  }

  private names(kind: 'queue' | 'ranking'): readonly string[] {
    return Array.from({ length: this.settings.queues }, (_, at) => `${kind}${at}`);
  }

  private queue(): string {
    return `queue${this.random.below(this.settings.queues)}`;
  }

  private ranking(): string {
    return `ranking${this.random.below(this.settings.queues)}`;
  }
}

function wordsIn(reply: Reply): readonly string[] {
  if (reply.kind === 'array') return reply.items.flatMap(wordsIn);
  const text = reply.kind === 'bulk' ? reply.bytes.toString() : '';
  return text.startsWith('word') ? [text] : [];
}
