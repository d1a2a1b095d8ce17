/**
 * Slow commands of this node's clients, for SLOWLOG: the newest `slowlog-max-len`, each cut to a bounded size.
 */
import type { Args } from '../../commands/core/command-spec.js';
import type { SlowCall, SlowCalls } from '../../commands/server/node-admin.js';
import { redactSecrets } from '../../commands/server/secrets.js';

const ARGS_MAX = 32;
const ARG_BYTES_MAX = 128;

export interface SlowLogSettings {
  /** Microseconds; negative: nothing is logged. */
  readonly slowlogLogSlowerThan: number;
  readonly slowlogMaxLen: number;
}

/** The client that called. */
export interface Caller {
  readonly connection: { readonly remoteAddress: string };
  readonly name: string;
  readonly context: { readonly databaseId: number };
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
    const { slowlogLogSlowerThan: thresholdMicros, slowlogMaxLen: maxLength } = this.settings;
    if (thresholdMicros < 0 || micros < thresholdMicros || maxLength === 0) return;
    this.calls.push({
      id: this.nextId++,
      atMs: this.wallMs(),
      micros,
      args: truncateArgs(redactSecrets(name, argv)),
      address: caller.connection.remoteAddress,
      clientName: caller.name,
    });
    if (this.calls.length >= maxLength * 2) this.calls = this.calls.slice(-maxLength);
  }
}

/** The arguments, shortened as in Redis, with notes of how much is left out. They are copies, so that no large request is kept in memory. */
function truncateArgs(argv: Args): Args {
  const retained = argv.length > ARGS_MAX ? argv.slice(0, ARGS_MAX - 1) : argv;
  const args = retained.map((arg) => {
    if (arg.length <= ARG_BYTES_MAX) return Buffer.from(arg);
    const suffix = Buffer.from(`... (${arg.length - ARG_BYTES_MAX} more bytes)`);
    return Buffer.concat([arg.subarray(0, ARG_BYTES_MAX), suffix]);
  });
  const omitted = argv.length - retained.length;
  return omitted === 0 ? args : [...args, Buffer.from(`... (${omitted} more arguments)`)];
}
