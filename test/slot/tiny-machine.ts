/**
 * A minimal state machine for testing the slot without the real commands. It exercises `View` and `Txn`, and
 * can fail on purpose. This file also has the reference model, which implements the same interfaces on a
 * plain Map.
 */
import assert from 'node:assert/strict';
import { applyInternalCommand, readInternalCommand } from '../../src/commands/core/internal-commands.js';
import type { Reply } from '../../src/resp/reply.js';
import { seededRandom } from '../../src/runtime/random.js';
import { hash14 } from '../../src/slot/model/hash-slot.js';
import { hash32, hashPosition, keyHashesOf, toKeyName } from '../../src/slot/model/key-encoding.js';
import type { CommandEntry } from '../../src/slot/model/log-entry.js';
import type { Argv, StateMachine } from '../../src/slot/model/state-machine.js';
import {
  type KeyRecord,
  PageFault,
  type ReadContext,
  type ScanPage,
  type ScanRange,
  type Txn,
  type View,
  type WriteContext,
} from '../../src/slot/model/txn.js';
import { WithHandles } from './with-handles.js';

/**
 * Writes: `set k v`, `expire k atMs`, `del k`, `both k k v`, `roll k`, `boom k`, `clear`, `note name text`
 * and `say channel text`.
 *
 * Reads: `get k`, `size`, `notes`, `scan from count`, and, for a range-partitioned table, `scan to count
 * back`.
 */
export const tinyMachine: StateMachine<string> = {
  read: runRead,
  readInternal: (view, command) => formatReply(readInternalCommand(view, command)),
  applyInternal: (txn, command) =>
    formatReply(applyInternalCommand(txn, command, () => assert.fail('no effects'))),
  apply(txn, argv, ctx) {
    try {
      return { reply: runWrite(txn, argv, ctx), failed: false };
    } catch (thrown) {
      if (thrown instanceof PageFault) throw thrown;
      return { reply: `failed: ${(thrown as Error).message}`, failed: true };
    }
  },
  fastPathKey: (argv) => (argv[0]!.toString() === 'del' ? 'del' : undefined),
  keys(argv) {
    const name = argv[0]!.toString();
    if (name === 'both') return [argv[1]!, argv[2]!];
    return ['set', 'expire', 'del', 'roll', 'boom', 'get'].includes(name) ? [argv[1]!] : [];
  },
};

/**
 * Formats the reply to an internal command, so that the rows of a locked key can be distinguished from no
 * rows.
 */
function formatReply(reply: Reply): string {
  if (reply.kind === 'array') return `[${reply.items.map(formatReply).join(' ')}]`;
  if (reply.kind === 'integer') return String(reply.value);
  return 'text' in reply ? reply.text : reply.kind;
}

export function argv(line: string): Buffer[] {
  return line.split(' ').map((arg) => Buffer.from(arg, 'latin1'));
}

function runRead(view: View, args: Argv, ctx: ReadContext): string {
  switch (args[0]!.toString()) {
    case 'get':
      return show(view.get(args[1]!));
    case 'size':
      return String(view.size());
    case 'notes':
      return view
        .internalNames('')
        .map((name) => `${name}=${view.internal(name)}`)
        .join(' ');
    case 'time':
      return String(ctx.nowMs);
    case 'scan': {
      const { keys, next } = view.scan(view.isByRange ? nameScanRange(args) : hashScanRange(args));
      return `${next ?? 'end'}: ${keys.map(({ key }) => toKeyName(key)).join(' ')}`;
    }
    default:
      throw new Error(`no command ${args[0]}`);
  }
}

function hashScanRange([, from, count]: Argv): ScanRange {
  return { from: Number(from), count: Number(count) };
}

/** Parses a scan by key name. The cursor `0` starts at the beginning, or at the end for a backward scan. */
function nameScanRange([, edge, count, order]: Argv): ScanRange {
  const name = edge!.equals(Buffer.from('0')) ? undefined : toKeyName(edge!);
  const isBackwards = order !== undefined;
  return isBackwards
    ? { from: '', to: name, count: Number(count), isBackwards }
    : { from: name ?? '', count: Number(count) };
}

function runWrite(txn: Txn, args: Argv, ctx: WriteContext): string {
  const key = args[1]!;
  switch (args[0]!.toString()) {
    case 'set':
      txn.put(key, { kind: 'string', value: args[2]!, expireAtMs: undefined });
      return 'ok';
    case 'expire':
      return expire(txn, key, Number(args[2]), ctx);
    case 'del':
      return txn.delete(key) ? '1' : '0';
    case 'both':
      for (const one of [key, args[2]!])
        txn.put(one, { kind: 'string', value: args[3]!, expireAtMs: undefined });
      return 'ok';
    case 'roll':
      txn.put(key, { kind: 'string', value: Buffer.from(String(ctx.random.u32())), expireAtMs: undefined });
      return show(txn.get(key));
    case 'boom':
      txn.delete(key);
      txn.put(key, { kind: 'string', value: Buffer.from('half done'), expireAtMs: undefined });
      throw new Error('on purpose');
    case 'note':
      txn.putInternal(String(key), args[2]!.length === 0 ? undefined : args[2]);
      return 'ok';
    case 'say':
      txn.publish({ channel: key, payload: args[2]!, isSharded: false });
      return 'said';
    case 'clear':
      txn.clear();
      return 'ok';
    default:
      return runRead(txn, args, ctx);
  }
}

function expire(txn: Txn, key: Buffer, expireAtMs: number, ctx: WriteContext): string {
  const record = txn.get(key);
  if (record === undefined) return '0';
  if (expireAtMs <= ctx.nowMs) txn.delete(key);
  else txn.put(key, { ...record, expireAtMs });
  return '1';
}

export function show(record: KeyRecord | undefined): string {
  if (record === undefined) return '(none)';
  const value = record.kind === 'string' ? String(record.value) : record.kind;
  return `${value}@${record.expireAtMs ?? 'never'}`;
}

/** A naive reference model of a slot's contents. */
export class Model {
  records = new Map<string, KeyRecord>();
  internals = new Map<string, Buffer>();

  constructor(private readonly isByRange = false) {}

  apply(entry: CommandEntry, index: number): string[][] {
    for (const [name, { expireAtMs }] of this.records) {
      if (expireAtMs !== undefined && expireAtMs <= entry.timeMs) this.records.delete(name);
    }
    let position = 0;
    return entry.bodies.map((body) => {
      assert.ok(body.kind !== 'step');
      return body.commands.map((args) => {
        const before = new Map(this.records);
        const random = seededRandom(entry.seedHigh, entry.seedLow, position++);
        const ctx: WriteContext = { nowMs: entry.timeMs, index, featureLevel: entry.featureLevel, random };
        const txn = new ModelTxn(this.records, this.internals, entry.timeMs, this.isByRange);
        const { reply, failed } = tinyMachine.apply(txn, args, ctx);
        if (failed) this.records = before;
        return reply;
      });
    });
  }

  /** The key names in storage order. */
  get names(): string[] {
    if (this.isByRange) return [...this.records.keys()].sort();
    const position = (name: string): number => hashPosition(keyHashesOf(Buffer.from(name, 'latin1')));
    return [...this.records.keys()].sort((a, b) => position(a) - position(b) || (a < b ? -1 : 1));
  }

  get expiring(): number {
    return [...this.records.values()].filter(({ expireAtMs }) => expireAtMs !== undefined).length;
  }
}

class ModelTxn extends WithHandles implements Txn {
  constructor(
    private readonly records: Map<string, KeyRecord>,
    internals: Map<string, Buffer>,
    readonly nowMs: number,
    readonly isByRange: boolean,
  ) {
    super(internals);
  }

  savepoint() {
    const records = new Map(this.records);
    const rollBack = () => {
      this.records.clear();
      for (const [name, record] of records) this.records.set(name, record);
    };
    return { rollBack, release() {} };
  }

  get(key: Buffer): KeyRecord | undefined {
    return this.records.get(toKeyName(key));
  }

  prefetch(): void {}

  watch(): string {
    return '1:0';
  }

  size(): number {
    return this.records.size;
  }

  cursorForName(): never {
    throw new Error('the model does not support cursors of range-partitioned tables');
  }

  nameForCursor(): undefined {}

  scan({ from, count }: ScanRange): ScanPage {
    const all = [...this.records]
      .map(([name, { kind }]) => ({ key: Buffer.from(name, 'latin1'), kind }))
      .map((one) => ({
        ...one,
        position: this.isByRange ? 0 : hash14(one.key) * 4294967296 + hash32(one.key),
      }))
      .filter(({ position }) => this.isByRange || position >= (from as number))
      .sort((a, b) => a.position - b.position || Buffer.compare(a.key, b.key));
    const next = all.findIndex(({ position }, i) => i >= count && position !== all[i - 1]!.position);
    return next < 0
      ? { keys: all, next: undefined }
      : { keys: all.slice(0, next), next: all[next]!.position };
  }

  put(key: Buffer, record: KeyRecord): void {
    this.records.set(toKeyName(key), record);
  }

  delete(key: Buffer): boolean {
    return this.records.delete(toKeyName(key));
  }

  publish(): void {}

  trackChanges(): undefined {}

  clear(): void {
    this.records.clear();
  }
}
