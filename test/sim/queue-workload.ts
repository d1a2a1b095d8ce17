/**
 * Blocking queue workload: some clients push unique values, and others wait for them with BLPOP and related
 * commands.
 *
 * Each value must be delivered to at most one client. A pushed value must be delivered, remain queued, or be
 * attributable to a pop with an unknown outcome. At the end, no client may stay blocked while a value is
 * available.
 */

import type { Reply } from '../../src/resp/reply.js';
import type { Random } from '../../src/runtime/random.js';
import type { Outcome } from './history.js';
import type { Command } from './workload.js';

export interface QueueSettings {
  readonly queues: number;
}

const WAIT_SECONDS = ['0.05', '0.4', '2'];
/** Maximum number of values that one pop returns. */
const POP_COUNT_MAX = 2;

export class QueueWorkload {
  private unique = 0;
  private readonly pushed = new Map<string, Outcome | 'open'>();
  private readonly delivered = new Set<string>();
  /** Maximum number of values that pops with an unknown outcome may have consumed. */
  private mayBeLost = 0;

  constructor(
    private readonly settings: QueueSettings,
    private readonly random: Random,
  ) {}

  push(kind?: 'queue'): Command {
    const value = `word${++this.unique}`;
    this.pushed.set(value, 'open');
    const settle = (outcome: Outcome): void => void this.pushed.set(value, outcome);
    if (kind === undefined && this.random.below(4) === 0)
      return { argv: ['ZADD', this.ranking(), `${this.unique}`, value], settle };
    const end = this.random.below(3) === 0 ? 'LPUSH' : 'RPUSH';
    return { argv: [end, this.queue(), value], settle };
  }

  pop(): Command {
    const seconds = WAIT_SECONDS[this.random.below(WAIT_SECONDS.length)]!;
    const rng = this.random.below(8);
    if (rng < 2) return this.popCommand('BLPOP', this.queue(), this.queue(), this.queue(), seconds);
    if (rng === 2) return this.popCommand('BRPOP', this.queue(), seconds);
    if (rng < 6) return this.moveCommand(seconds);
    if (rng === 6) return this.popCommand('BZPOPMIN', this.ranking(), this.ranking(), seconds);
    return this.popCommand(
      'BLMPOP',
      seconds,
      '2',
      this.queue(),
      this.queue(),
      'LEFT',
      'COUNT',
      String(POP_COUNT_MAX),
    );
  }

  /** Returns a blocking pop on all queues. */
  waitLong(seconds: number, onDelivered: () => void): Command {
    const pop = this.popCommand('BLPOP', ...this.names('queue'), String(seconds));
    return {
      argv: pop.argv,
      settle: (outcome, reply) => {
        pop.settle(outcome, reply);
        if (outcome === 'done' && reply!.kind !== 'null') onDelivered();
      },
    };
  }

  /** Returns a pop on all queues of one kind. Calls `ended` if they were all empty. */
  drain(kind: 'queue' | 'ranking', ended: () => void): Command {
    const pop = this.popCommand(kind === 'queue' ? 'BLPOP' : 'BZPOPMAX', ...this.names(kind), '0.2');
    return {
      argv: pop.argv,
      settle: (outcome, reply) => {
        pop.settle(outcome, reply);
        if (outcome === 'done' && reply!.kind === 'null') ended();
      },
    };
  }

  /** Checks for lost values. Call it after the queues have been drained. */
  check(): void {
    const missing = [...this.pushed].filter(
      ([value, outcome]) => outcome === 'done' && !this.delivered.has(value),
    );
    if (missing.length <= this.mayBeLost) return;
    const values = missing.map(([value]) => value).join(' ');
    throw new Error(
      `pushed but never delivered, of which unknown pops explain at most ${this.mayBeLost}: ${values}`,
    );
  }

  get deliveredCount(): number {
    return this.delivered.size;
  }

  private popCommand(...argv: readonly string[]): Command {
    const maxCount = argv[0] === 'BLMPOP' ? POP_COUNT_MAX : 1;
    return {
      argv,
      settle: (outcome, reply) => {
        if (outcome === 'unknown') this.mayBeLost += maxCount;
        if (outcome === 'done') for (const value of valuesIn(reply!)) this.recordDelivery(value);
      },
    };
  }

  /** The two queues may be the same, in one slot, or in different slots. */
  private moveCommand(seconds: string): Command {
    return { argv: ['BLMOVE', this.queue(), this.queue(), 'LEFT', 'RIGHT', seconds], settle: () => {} };
  }

  private recordDelivery(value: string): void {
    if (this.delivered.has(value)) throw new Error(`${value} was delivered twice`);
    const outcome = this.pushed.get(value);
    if (outcome === undefined || outcome === 'refused')
      throw new Error(`${value} was delivered, but never pushed`);
    this.delivered.add(value);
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

function valuesIn(reply: Reply): readonly string[] {
  if (reply.kind === 'array') return reply.items.flatMap(valuesIn);
  const text = reply.kind === 'bulk' ? reply.bytes.toString() : '';
  return text.startsWith('word') ? [text] : [];
}
