/**
 * Stops an import before its table starts to evict keys. Such a table accepts every write, so the replies do not
 * show that keys are being lost.
 *
 * Writes are charged against the table's free space with an overestimate of their size. Once that credit is used
 * up, the guard measures the table again.
 */
import { type Env, pause } from '../../runtime/env.js';
import { type Argv, estimateCommandBytes } from '../client/command-encoding.js';
import { type CommandRunner, retryTransientErrors } from '../client/command-runner.js';
import { replyText } from '../client/reply-accessors.js';

/**
 * The fraction of the limit that an import may fill. It is below the level at which eviction stops, so that the guard
 * also notices evictions that it could not foresee, such as those after a limit was lowered.
 */
const FILL_MAX = 0.95;
/** A sorted set stores each member twice. */
const AMPLIFICATION = 2;
/** Several times the interval at which nodes exchange the sizes of their slots. */
const SETTLE_MS = 400;
const RECHECK_MS = 1000;

interface Usage {
  /** Infinite if the table does not evict. */
  readonly limitBytes: number;
  readonly usedBytes: number;
  readonly policy: string;
}

interface Credit {
  readonly limitBytes: number;
  bytes: number;
  recheckAtMs: number;
}

const UNLIMITED: Usage = { limitBytes: Number.POSITIVE_INFINITY, usedBytes: 0, policy: 'noeviction' };

export class EvictionGuard {
  private readonly credits = new Map<string, Credit>();

  constructor(
    private readonly runner: CommandRunner,
    private readonly env: Env,
    private readonly report: (text: string) => void,
  ) {}

  /** Charges a write to its table. If this returns false, apply all earlier writes and call `reserve`. */
  tryReserve(table: string, argv: Argv): boolean {
    const credit = this.credits.get(table);
    const bytes = AMPLIFICATION * estimateCommandBytes(argv);
    if (credit === undefined || credit.bytes < bytes) return false;
    credit.bytes -= bytes;
    return true;
  }

  /** Measures the table and charges a write to it. Throws if the write does not fit. */
  async reserve(table: string, argv: Argv): Promise<void> {
    const bytes = estimateCommandBytes(argv);
    const { limitBytes, usedBytes } = await this.requireRoom(table, bytes);
    this.credits.set(table, {
      limitBytes,
      bytes: limitBytes - usedBytes - AMPLIFICATION * bytes,
      recheckAtMs: this.env.monotonicMs() + RECHECK_MS,
    });
  }

  /** Withdraws the credit of a table whose limit has changed, or that has grown by more than it was charged. */
  async recheck(): Promise<void> {
    for (const [table, credit] of this.credits) {
      if (this.env.monotonicMs() < credit.recheckAtMs) continue;
      // The writers decide how long to wait for an unavailable target.
      const usage = await this.readUsage(table).catch(() => undefined);
      credit.recheckAtMs = this.env.monotonicMs() + RECHECK_MS;
      if (usage !== undefined && (usage.limitBytes !== credit.limitBytes || !hasRoom(usage, 0)))
        credit.bytes = 0;
    }
  }

  /** Throws if a table is so full that it may have evicted keys. All writes must have been applied. */
  async confirm(): Promise<void> {
    for (const table of this.credits.keys()) await this.requireRoom(table, 0);
  }

  private async requireRoom(table: string, bytes: number): Promise<Usage> {
    if ((await this.readUsage(table)) === UNLIMITED) return UNLIMITED;
    await pause(this.env, SETTLE_MS);
    const usage = await this.readUsage(table);
    if (hasRoom(usage, bytes)) return usage;
    throw new Error(
      `the data does not fit into table ${table}, whose policy ${usage.policy} evicts keys at ${usage.limitBytes} bytes: raise or remove the limit with \`talus table limit\``,
    );
  }

  private async readUsage(table: string): Promise<Usage> {
    const replies = await retryTransientErrors(this.runner, this.env, [
      ['SELECT', table],
      ['INFO', 'memory'],
    ]);
    for (const reply of replies) {
      if (reply.kind !== 'error') continue;
      if (!this.credits.has(table))
        this.report(`warning: cannot check whether table ${table} evicts keys: ${reply.text}`);
      return UNLIMITED;
    }
    const field = (name: string): string | undefined =>
      new RegExp(`^${name}:(\\S+)`, 'm').exec(replyText(replies[1]) ?? '')?.[1];
    const limitBytes = Number(field('maxmemory') ?? 0);
    const policy = field('maxmemory_policy') ?? UNLIMITED.policy;
    if (limitBytes === 0 || policy === UNLIMITED.policy) return UNLIMITED;
    return { limitBytes, usedBytes: Number(field('used_memory')), policy };
  }
}

function hasRoom({ limitBytes, usedBytes }: Usage, bytes: number): boolean {
  return usedBytes + bytes <= limitBytes * FILL_MAX;
}
