/**
 * The slow log of this node, for SLOWLOG. It keeps the newest `slowlog-max-len` slow commands, each truncated
 * to a limited size.
 */
import type { Args } from '../../commands/core/command-spec.js';
import type { SlowCall, SlowCalls } from '../../commands/server/node-admin.js';
import { redactSecrets } from '../../commands/server/secrets.js';
import { decodeArgv } from '../../slot/model/list-codec.js';
import { ByteReader, ByteWriter, fromLatin1, sliceOf, toLatin1 } from '../../util/bytes.js';

const ARGS_MAX = 32;
const ARG_BYTES_MAX = 128;
const scratch = new ByteWriter(2 * ARGS_MAX * ARG_BYTES_MAX);

export interface SlowLogSettings {
  /** In microseconds; a negative value disables the slow log. */
  readonly slowlogLogSlowerThan: number;
  readonly slowlogMaxLen: number;
}

/** The client that sent a command. */
export interface Caller {
  readonly connection: { readonly remoteAddress: string };
  readonly name: string;
  readonly context: { readonly databaseId: number };
}

export class SlowLog implements SlowCalls {
  /**
   * The calls, oldest first. Up to twice the configured number are kept, so that old calls can be removed in
   * batches.
   */
  private calls: (Omit<SlowCall, 'args'> & { readonly args: string })[] = [];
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
    return calls
      .slice(calls.length - Math.min(count, length))
      .reverse()
      .map((call) => ({ ...call, args: decodeArgv(new ByteReader(fromLatin1(call.args))) }));
  }

  reset(): void {
    this.calls = [];
  }

  /** Records a completed call if it was slow. `name` is the command's name. */
  record(name: string, micros: number, argv: Args, caller: Caller): void {
    const { slowlogLogSlowerThan: thresholdMicros, slowlogMaxLen: maxLength } = this.settings;
    if (thresholdMicros < 0 || micros < thresholdMicros || maxLength === 0) return;
    this.calls.push({
      id: this.nextId++,
      atMs: this.wallMs(),
      micros,
      args: encodeTruncated(redactSecrets(name, argv)),
      address: caller.connection.remoteAddress,
      clientName: caller.name,
    });
    if (this.calls.length >= maxLength * 2) this.calls = this.calls.slice(-maxLength);
  }
}

/**
 * Truncates the arguments as Redis does, noting how much was omitted. The result is one string, because every
 * request of a bulk load may be slow, and V8 frees Buffers that have lived this long only in a full collection.
 */
function encodeTruncated(argv: Args): string {
  const retained = argv.length > ARGS_MAX ? argv.slice(0, ARGS_MAX - 1) : argv;
  scratch.varint(Math.min(argv.length, ARGS_MAX));
  for (const arg of retained) {
    if (arg.length <= ARG_BYTES_MAX) scratch.bytes(arg);
    else {
      const suffix = `... (${arg.length - ARG_BYTES_MAX} more bytes)`;
      scratch
        .varint(ARG_BYTES_MAX + suffix.length)
        .raw(sliceOf(arg, 0, ARG_BYTES_MAX))
        .rawLatin1(suffix);
    }
  }
  if (retained !== argv) scratch.latin1(`... (${argv.length - retained.length} more arguments)`);
  return toLatin1(scratch.take());
}
