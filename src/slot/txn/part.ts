/**
 * A *part* is what a transaction logs in one slot (docs/internals/transactions.md). This file encodes it, and the two
 * internal records that a part of a cross-slot transaction leaves behind:
 *
 *   changes = u8 flags | u64 timeMs | bytes writeSet | list of effects | list of read keys |
 *             list of internal records | list of notices
 *   effect  = bytes key | list of commands
 *   notice  = u8 kind (0 event, 1 message, 2 sharded message) | list of arguments
 *
 *   part:<txnId> = members | changes        from the part until its resolution
 *   done:<txnId> = members                  from the commit until no slot has an unresolved part
 *   members      = list of group ids | list of their table ids, which is empty if they are all in one table
 *
 * A list starts with its length as a varint. `slot/state/write-set.ts` encodes write sets.
 */
import { ByteReader, ByteWriter, FormatError } from '../../util/bytes.js';
import {
  type InternalCommand,
  isOnlyPart,
  type PartCommand,
  weightOfChanges,
  weightOfInternalCommand,
} from '../model/internal-commands.js';
import type { InternalRecords } from '../model/internal-records.js';
import { decodeArgv, decodeList, encodeArgv } from '../model/list-codec.js';
import { EVERY_KEY, type KeyLockSet, type LockMode } from '../model/lock-table.js';
import type { Argv } from '../model/state-machine.js';
import { ANY_KEY, type Notice } from '../model/txn.js';

/** A key is changed either by the write set, which has its new rows, or by effects. */
export interface Changes {
  /** The time at which the transaction ran. Its effects run at the same time. */
  readonly timeMs: number;
  /** Whether all keys are removed first. */
  readonly clears: boolean;
  readonly writeSet: Buffer;
  readonly effects: readonly KeyEffects[];
  /** The keys that were read but not changed. They must not change until the part is resolved. */
  readonly readKeys: readonly string[] | 'all';
  readonly internals: readonly (readonly [name: string, value: Buffer | undefined])[];
  readonly notices: readonly Notice[];
}

/** Deterministic commands that access only this key. */
export interface KeyEffects {
  readonly key: Buffer;
  readonly commands: readonly Argv[];
}

/** A part that changes internal records, such as function libraries, locks the whole slot. */
export const INTERNALS_LOCK = EVERY_KEY;

const [CLEARS, READS_ALL] = [1, 2];

export function encodeChanges(changes: Changes): Buffer {
  const { writeSet, effects, readKeys, internals, notices } = changes;
  const out = new ByteWriter(writeSet.length + 64);
  out.u8((changes.clears ? CLEARS : 0) | (readKeys === 'all' ? READS_ALL : 0));
  out.u64(changes.timeMs).bytes(writeSet).varint(effects.length);
  for (const { key, commands } of effects) {
    out.bytes(key).varint(commands.length);
    for (const argv of commands) encodeArgv(out, argv);
  }
  const names = readKeys === 'all' ? [] : readKeys;
  out.varint(names.length);
  for (const name of names) out.latin1(name);
  out.varint(internals.length);
  for (const [name, value] of internals) encodeArgv(out.latin1(name), value === undefined ? [] : [value]);
  out.varint(notices.length);
  for (const notice of notices) encodeNotice(out, notice);
  return out.finish();
}

/** The result aliases `bytes`. */
export function decodeChanges(bytes: Buffer): Changes {
  const input = new ByteReader(bytes);
  const flags = input.u8();
  const timeMs = input.u64();
  const writeSet = input.bytes();
  const effects = decodeList(input, () => ({ key: input.bytes(), commands: decodeList(input, decodeArgv) }));
  const names = decodeList(input, () => input.latin1());
  const internals = decodeList(input, () => [input.latin1(), decodeArgv(input)[0]] as const);
  const notices = decodeList(input, decodeNotice);
  input.end();
  const readKeys = flags & READS_ALL ? 'all' : names;
  return { timeMs, clears: (flags & CLEARS) !== 0, writeSet, effects, readKeys, internals, notices };
}

function encodeNotice(out: ByteWriter, notice: Notice): void {
  if (!('event' in notice))
    return encodeArgv(out.u8(notice.isSharded ? 2 : 1), [notice.channel, notice.payload]);
  const { key, eventClass, event, writer = '' } = notice;
  encodeArgv(out.u8(0), [key, Buffer.from(eventClass), Buffer.from(event), Buffer.from(writer)]);
}

function decodeNotice(input: ByteReader): Notice {
  const kind = input.u8();
  const args = decodeArgv(input);
  if (kind > 2 || args.length !== (kind === 0 ? 4 : 2))
    throw new FormatError('invalid notice in a transaction');
  if (kind > 0) return { channel: args[0]!, payload: args[1]!, isSharded: kind === 2 };
  const [eventClass, event, writer] = args.slice(1).map(String) as [string, string, string];
  if (eventClass === ANY_KEY.eventClass && event === ANY_KEY.event) return ANY_KEY;
  return { key: args[0]!, eventClass, event, ...(writer !== '' && { writer }) };
}

/** Returns the keys that a write set changes, without decoding their records. */
export function keysOfWriteSet(writeSet: Buffer): readonly Buffer[] {
  return decodeList(new ByteReader(writeSet), (input) => {
    const key = input.bytes();
    if (input.u8() === 1) input.bytes();
    return key;
  });
}

/** Returns the locks that an unresolved part with these encoded changes holds. They are decoded on first use. */
export function lazyLocksOf(changes: () => Buffer): () => KeyLockSet {
  let locks: KeyLockSet | undefined;
  return () => {
    locks ??= locksOfChanges(changes());
    return locks;
  };
}

function locksOfChanges(bytes: Buffer): KeyLockSet {
  const { clears, writeSet, effects, readKeys, internals } = decodeChanges(bytes);
  const locks = new Map<string, LockMode>();
  if (clears) return locks.set(EVERY_KEY, 'exclusive');
  if (internals.length > 0) return locks.set(INTERNALS_LOCK, 'exclusive');
  for (const name of readKeys === 'all' ? [EVERY_KEY] : readKeys) locks.set(name, 'shared');
  for (const key of keysOfWriteSet(writeSet)) locks.set(key.toString('latin1'), 'exclusive');
  for (const { key } of effects) locks.set(key.toString('latin1'), 'exclusive');
  return locks;
}

export const UNRESOLVED_PREFIX = 'part:';
export const COMMITTED_PREFIX = 'done:';

/** The groups that have a part of the transaction, including this one. */
export type PartMembers = Pick<PartCommand, 'groupIds' | 'tableIds'>;

export interface PartRecord extends PartMembers {
  /** Empty once the part is resolved. */
  readonly changes: Buffer;
}

export function encodePartRecord({ groupIds, tableIds = [] }: PartMembers, changes?: Buffer): Buffer {
  const out = new ByteWriter(2 * groupIds.length + 8 + (changes?.length ?? 0)).varint(groupIds.length);
  for (const groupId of groupIds) out.varint(groupId);
  out.varint(tableIds.length);
  for (const tableId of tableIds) out.varint(tableId);
  return (changes === undefined ? out : out.raw(changes)).finish();
}

export function decodePartRecord(bytes: Buffer): PartRecord {
  const input = new ByteReader(bytes);
  const groupIds = decodeList(input, () => input.varint());
  const tableIds = decodeList(input, () => input.varint());
  const changes = input.raw(input.remaining);
  return tableIds.length === 0 ? { groupIds, changes } : { groupIds, tableIds, changes };
}

/** Returns the changes that a command makes to keys, if it is a part or a resolution that makes any. */
export function changesAppliedBy(command: InternalCommand, internal: InternalRecords): Changes | undefined {
  if (command.kind === 'part' && isOnlyPart(command)) return decodeChanges(command.changes);
  const record = recordCommittedBy(command, internal);
  return record ? decodeChanges(decodePartRecord(record).changes) : undefined;
}

/** Like `weightOfInternalCommand`, but a resolution weighs as much as the part whose changes it applies. */
export function weightInState(command: InternalCommand, internal: InternalRecords): number {
  const record = recordCommittedBy(command, internal);
  return record ? weightOfChanges(record) : weightOfInternalCommand(command);
}

function recordCommittedBy(command: InternalCommand, internal: InternalRecords): Buffer | undefined {
  return command.kind === 'resolve' && command.commits
    ? internal.get(UNRESOLVED_PREFIX + command.txnId)
    : undefined;
}

/** Returns the ids of the transactions that have a record with this prefix. */
export function listParts(internal: InternalRecords, prefix: string): readonly string[] {
  return Array.from(internal.namesWithPrefix(prefix), (name) => name.slice(prefix.length));
}
