/**
 * Slow commands of this node's clients, for SLOWLOG: the newest `slowlog-max-len`, each cut to a bounded size.
 */
import type { Args } from '../../commands/core/command-spec.js';
import type { SlowCall, SlowCalls } from '../../commands/server/node-admin.js';
import { withoutSecrets } from '../../commands/server/secrets.js';

const WORDS_MAX = 32;
const WORD_BYTES_MAX = 128;

export interface SlowLogSettings {
  /** Microseconds; negative: nothing is logged. */
  readonly slowlogLogSlowerThan: number;
  readonly slowlogMaxLen: number;
}

/** The client that called. */
export interface Caller {
  readonly connection: { readonly remoteAddress: string };
  readonly name: string;
  readonly current: { readonly databaseId: number };
}

export class SlowLog implements SlowCalls {
  /** Calls, the oldest first; up to twice as many as are shown, so that old ones are removed together. */
  private calls: SlowCall[] = [];
  private nextId = 0;

  constructor(
    private readonly settings: SlowLogSettings,
    private readonly wallMs: () => number,
  ) {}

  get length(): number {
    return Math.min(this.calls.length, this.settings.slowlogMaxLen);
  }

  newest(count: number): readonly SlowCall[] {
    const { calls, length } = this;
    return calls.slice(calls.length - Math.min(count, length)).reverse();
  }

  reset(): void {
    this.calls = [];
  }

  /** Records a call that has ended, if it was slow. `name`: the command's name. */
  record(name: string, micros: number, argv: Args, caller: Caller): void {
    const { slowlogLogSlowerThan: slower, slowlogMaxLen: most } = this.settings;
    if (slower < 0 || micros < slower || most === 0) return;
    this.calls.push({
      id: this.nextId++,
      atMs: this.wallMs(),
      micros,
      words: shortened(withoutSecrets(name, argv)),
      address: caller.connection.remoteAddress,
      clientName: caller.name,
    });
    if (this.calls.length >= most * 2) this.calls = this.calls.slice(-most);
  }
}

/** The arguments, shortened as in Redis, with notes of how much is left out. They are copies, so that no large request is kept in memory. */
function shortened(argv: Args): Args {
  const shown = argv.length > WORDS_MAX ? argv.slice(0, WORDS_MAX - 1) : argv;
  const words = shown.map((word) => {
    if (word.length <= WORD_BYTES_MAX) return Buffer.from(word);
    const rest = Buffer.from(`... (${word.length - WORD_BYTES_MAX} more bytes)`);
    return Buffer.concat([word.subarray(0, WORD_BYTES_MAX), rest]);
  });
  const left = argv.length - shown.length;
  return left === 0 ? words : [...words, Buffer.from(`... (${left} more arguments)`)];
}
