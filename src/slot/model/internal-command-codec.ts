/**
 * Encoding of internal commands for the Raft log and for forwarding between nodes. Internal commands
 * (`slot/model/internal-commands.ts`) are the requests that the cluster itself sends to a slot (a shard),
 * mainly for cross-slot transactions, splits and merges. Each is encoded as a command whose name starts with
 * a zero byte, which clients cannot send. No other file knows the encoded names.
 *
 *   encoded name and arguments                     kind, if different
 *   grant    txnId startedAtMs options heads keys  (this and the next thirteen: feature level 9 and later)
 *   release  txnId
 *   track    nodeId key ...
 *   fetch    txnId heads keys pages
 *   internal txnId name                            fetchInternal
 *   list     txnId from count [to]                 fetchNames; a negative count scans backward
 *   watched  txnId token key ...                   checkWatch
 *   snapshot txnId pattern                         snapshotNames
 *   page     txnId cursor                          readNames
 *   parts                                          listParts
 *   part     txnId groupIds changes [tableIds]
 *   resolve  txnId commits
 *   inquire  txnId
 *   done     txnId ...                             forgetParts
 *   lock     txnId options key ...
 *   rows     txnId row ...                         readRows, or confirm if there are no rows
 *   see      key ...                               readKeys
 *   seen     rows [readVersion keys] ...           compareKeys
 *   names    txnId from count holdWritesMs         listKeys
 *   quiet    txnId readVersion                     compareSlot
 *   commit   txnId writeSet [groupId writeSet] ...
 *   finish   txnId writeSet
 *   forget   txnId
 *   fate     txnId                                 isOpen
 *   home     key ...                               copyPages
 *   range    interval                              initialRange (feature level 7 and later)
 *   split    interval newSlot
 *   expect   [groupId]                             expectMerge
 *   leave    target
 *   merge    interval groupId generationOffset
 *   transact json
 *   digest   row page bytes                        (feature level 7 and later)
 *   evict    onlyVolatile key ...                  (feature level 7 and later)
 *   search   message                               (feature level 7 and later)
 *   index    message                               (feature level 7 and later)
 *   load     step restoreId keys value ...         (feature level 8 and later)
 *
 * - A `row` is a storage engine key without the prefix that identifies the replica's data. A `readVersion` is
 *   a token with which a leader can tell whether keys have changed since a read. A `writeSet` is a
 *   transaction's encoded changes to one slot. An `interval` is the range of keys that a slot owns.
 * - The options of `grant` are the sum of 1 for `isAlone` and 2 for `countsKeys`. `heads`, `keys` and `pages` are
 *   length-prefixed lists, and `groupIds` is a list of varints.
 * - An absent `txnId` is encoded as an empty argument.
 * - The options of `lock` are 1 if it waits and 0 otherwise. If the last n keys are shared, `:n` follows.
 * - In `seen`, the rows and the keys are length-prefixed lists, as are the keys in `load`.
 * - In `names` and `list`, a position is either a decimal number, or `=` followed by a key name.
 * - Intervals, slots and numbers are encoded as in `slot/model/range-records.ts`.
 *
 * Earlier releases use the same encoding, except for `see`, `seen`, `names`, `quiet`, `transact`,
 * `digest`, `evict`, `search`, `index` and `load`.
 */

import type { MetadataTxn } from '../../cluster/metadata-slot.js';
import { ByteReader, ByteWriter, FormatError, fromLatin1, toLatin1, toLatin1From } from '../../util/bytes.js';
import {
  type AdminCommand,
  type GrantControlCommand,
  type InternalCommand,
  keysOfInternalCommand,
  type LockCommand,
  type ParticipantWriteSet,
  parseLoadStep,
  type ReadSet,
  type TxnLogCommand,
  type TxnReadCommand,
} from './internal-commands.js';
import { decodeArgv, decodeList, encodeArgv } from './list-codec.js';
import * as own from './range-records.js';
import type { Argv } from './state-machine.js';
import type { ScanPosition } from './txn.js';

/** The first byte of an internal command's encoded name. */
const INTERNAL_PREFIX = 0;
const encodedNames = new Map<string, Buffer>();
const [ZERO, ONE] = [Buffer.alloc(1, '0'), Buffer.alloc(1, '1')];

export function isInternalCommand(argv: Argv): boolean {
  return argv[0]?.[0] === INTERNAL_PREFIX;
}

export function encodeInternalCommand(command: InternalCommand): Argv {
  switch (command.kind) {
    case 'part': {
      const argv = [
        encodeName('part'),
        fromLatin1(command.txnId),
        encodeIds(command.groupIds),
        command.changes,
      ];
      return command.tableIds === undefined ? argv : [...argv, encodeIds(command.tableIds)];
    }
    case 'resolve':
      return [encodeName('resolve'), fromLatin1(command.txnId), command.commits ? ONE : ZERO];
    case 'inquire':
    case 'release':
      return [encodeName(command.kind), fromLatin1(command.txnId)];
    case 'forgetParts':
      return [encodeName('done'), ...command.txnIds.map(fromLatin1)];
    case 'listParts':
      return [encodeName('parts')];
    case 'grant': {
      const { txnId, startedAtMs, isAlone, countsKeys, heads, keys } = command;
      const args = [txnId, String(startedAtMs), String(Number(isAlone) + 2 * Number(countsKeys))];
      return [encodeName('grant'), ...args.map(fromLatin1), encodeList(heads), encodeList(keys)];
    }
    case 'fetch':
      return [
        encodeName('fetch'),
        fromLatin1(command.txnId),
        ...[command.heads, command.keys, command.pages].map(encodeList),
      ];
    case 'fetchInternal':
      return [encodeName('internal'), fromLatin1(command.txnId), fromLatin1(command.name)];
    case 'fetchNames': {
      const { from, to, count, isBackwards } = command.range;
      const args = [command.txnId, formatScanPosition(from), String(isBackwards ? -count : count)];
      return [
        encodeName('list'),
        ...(to === undefined ? args : [...args, formatScanPosition(to)]).map(fromLatin1),
      ];
    }
    case 'checkWatch':
      return [encodeName('watched'), fromLatin1(command.txnId), fromLatin1(command.token), ...command.keys];
    case 'snapshotNames':
      return [encodeName('snapshot'), fromLatin1(command.txnId), command.pattern];
    case 'readNames':
      return [encodeName('page'), fromLatin1(command.txnId), command.cursor];
    case 'track':
      return [encodeName('track'), fromLatin1(String(command.nodeId)), ...command.keys];
    default:
      return encodeOtherCommand(command);
  }
}

function encodeOtherCommand(
  command: Exclude<InternalCommand, GrantControlCommand | TxnReadCommand | TxnLogCommand>,
): Argv {
  switch (command.kind) {
    case 'lock': {
      const args = [command.txnId, encodeLockOptions(command)].map(fromLatin1);
      return [encodeName('lock'), ...args, ...keysOfInternalCommand(command)];
    }
    case 'readRows':
      return [encodeName('rows'), fromLatin1(command.txnId ?? ''), ...command.rows];
    case 'confirm':
      return [encodeName('rows'), fromLatin1(command.txnId ?? '')];
    case 'readKeys':
      return [encodeName('see'), ...command.keys];
    case 'compareKeys':
      return [
        encodeName('seen'),
        encodeList(command.rows),
        ...command.readSets.flatMap(({ readVersion, keys }) => [fromLatin1(readVersion), encodeList(keys)]),
      ];
    case 'listKeys': {
      const from = formatScanPosition(command.from);
      const args = [command.txnId ?? '', from, String(command.count), String(command.holdWritesMs)];
      return [encodeName('names'), ...args.map(fromLatin1)];
    }
    case 'compareSlot':
      return [encodeName('quiet'), fromLatin1(command.txnId ?? ''), fromLatin1(command.readVersion)];
    case 'commit': {
      const participants = encodeParticipantWriteSets(command.participants);
      return [encodeName('commit'), fromLatin1(command.txnId), command.writeSet, ...participants];
    }
    case 'finish':
      return [encodeName('finish'), fromLatin1(command.txnId), command.writeSet];
    case 'forget':
      return [encodeName('forget'), fromLatin1(command.txnId)];
    case 'isOpen':
      return [encodeName('fate'), fromLatin1(command.txnId)];
    case 'copyPages':
      return [encodeName('home'), ...command.keys];
    case 'evict':
      if (command.indexId !== undefined)
        return [encodeName('unindex'), fromLatin1(String(command.indexId)), ...command.keys];
      return [encodeName('evict'), fromLatin1(command.onlyVolatile ? '1' : '0'), ...command.keys];
    case 'search':
    case 'index':
      return [encodeName(command.kind), command.message];
    case 'load': {
      const args = [fromLatin1(command.step), own.encodeNumber(command.restoreId), encodeList(command.keys)];
      return [encodeName('load'), ...args, ...command.values];
    }
    case 'transact':
      return [encodeName('transact'), Buffer.from(JSON.stringify(command.txn))];
    case 'digest': {
      const numbers = [command.from.page, command.bytes].map(own.encodeNumber);
      return [encodeName('digest'), command.from.row, ...numbers];
    }
    default:
      return encodeAdminCommand(command);
  }
}

function encodeAdminCommand(command: Exclude<AdminCommand, { kind: 'copyPages' }>): Argv {
  switch (command.kind) {
    case 'initialRange':
      return [encodeName('range'), own.encodeInterval(command.interval)];
    case 'split':
      return [encodeName('split'), own.encodeInterval(command.interval), own.encodeNewSlot(command.newSlot)];
    case 'expectMerge':
      return [
        encodeName('expect'),
        ...(command.groupId === undefined ? [] : [own.encodeNumber(command.groupId)]),
      ];
    case 'leave':
      return [encodeName('leave'), own.encodeMergeTarget(command.target)];
    case 'merge': {
      const numbers = [command.groupId, command.generationOffset].map(own.encodeNumber);
      return [encodeName('merge'), own.encodeInterval(command.interval), ...numbers];
    }
  }
}

/** Decodes an internal command. Throws `FormatError` if `argv` is not a valid one. */
export function decodeInternalCommand(argv: Argv): InternalCommand {
  const input = new ArgReader(argv);
  const name = toLatin1From(input.next(), 1);
  const command = DECODERS.get(name)?.(input);
  if (command === undefined) throw new FormatError(`unknown internal command ${JSON.stringify(name)}`);
  input.end();
  return command;
}

const DECODERS: ReadonlyMap<string, (input: ArgReader) => InternalCommand> = new Map(
  Object.entries({
    part: (input): InternalCommand => {
      const [txnId, groupIds, changes] = [input.text(), decodeIds(input.next()), input.next()];
      const part = { kind: 'part', txnId, groupIds, changes } as const;
      return input.hasMore ? { ...part, tableIds: decodeIds(input.next()) } : part;
    },
    internal: (input): InternalCommand => ({
      kind: 'fetchInternal',
      txnId: input.text(),
      name: input.text(),
    }),
    resolve: (input): InternalCommand => ({
      kind: 'resolve',
      txnId: input.text(),
      commits: input.text() === '1',
    }),
    inquire: (input): InternalCommand => ({ kind: 'inquire', txnId: input.text() }),
    release: (input): InternalCommand => ({ kind: 'release', txnId: input.text() }),
    done: (input): InternalCommand => ({ kind: 'forgetParts', txnIds: input.remaining().map(toLatin1) }),
    parts: (): InternalCommand => ({ kind: 'listParts' }),
    grant: (input): InternalCommand => {
      const [txnId, startedAtMs, options] = [input.text(), input.number(), input.number()];
      const [isAlone, countsKeys] = [(options & 1) !== 0, (options & 2) !== 0];
      return {
        kind: 'grant',
        txnId,
        startedAtMs,
        isAlone,
        countsKeys,
        heads: input.list(),
        keys: input.list(),
      };
    },
    fetch: (input): InternalCommand => {
      return {
        kind: 'fetch',
        txnId: input.text(),
        heads: input.list(),
        keys: input.list(),
        pages: input.list(),
      };
    },
    list: (input): InternalCommand => {
      const [txnId, from, count] = [input.text(), parseScanPosition(input.text()), Number(input.text())];
      const to = input.hasMore ? parseScanPosition(input.text()) : undefined;
      return {
        kind: 'fetchNames',
        txnId,
        range: { from, to, count: Math.abs(count), isBackwards: count < 0 },
      };
    },
    watched: (input): InternalCommand => {
      return { kind: 'checkWatch', txnId: input.text(), token: input.text(), keys: input.remaining() };
    },
    snapshot: (input): InternalCommand => ({
      kind: 'snapshotNames',
      txnId: input.text(),
      pattern: input.next(),
    }),
    page: (input): InternalCommand => ({ kind: 'readNames', txnId: input.text(), cursor: input.next() }),
    track: (input): InternalCommand => ({ kind: 'track', nodeId: input.number(), keys: input.remaining() }),
    lock: decodeLockCommand,
    load: decodeLoadCommand,
    rows: (input): InternalCommand => {
      const [txnId, rows] = [input.optionalTxnId(), input.remaining()];
      return rows.length === 0 ? { kind: 'confirm', txnId } : { kind: 'readRows', txnId, rows };
    },
    see: (input): InternalCommand => ({ kind: 'readKeys', keys: input.remaining() }),
    seen: (input): InternalCommand => {
      const rows = input.list();
      const readSets: ReadSet[] = [];
      while (input.hasMore) readSets.push({ readVersion: input.text(), keys: input.list() });
      return { kind: 'compareKeys', readSets, rows };
    },
    names: (input): InternalCommand => {
      const [txnId, from, count, holdWritesMs] = [
        input.optionalTxnId(),
        input.text(),
        input.number(),
        input.number(),
      ];
      return { kind: 'listKeys', txnId, from: parseScanPosition(from), count, holdWritesMs };
    },
    quiet: (input): InternalCommand => ({
      kind: 'compareSlot',
      txnId: input.optionalTxnId(),
      readVersion: input.text(),
    }),
    commit: (input): InternalCommand => {
      const [txnId, writeSet] = [input.text(), input.next()];
      return { kind: 'commit', txnId, writeSet, participants: decodeParticipantWriteSets(input.remaining()) };
    },
    finish: (input): InternalCommand => ({ kind: 'finish', txnId: input.text(), writeSet: input.next() }),
    forget: (input): InternalCommand => ({ kind: 'forget', txnId: input.text() }),
    fate: (input): InternalCommand => ({ kind: 'isOpen', txnId: input.text() }),
    home: (input): InternalCommand => ({ kind: 'copyPages', keys: input.remaining() }),
    evict: (input): InternalCommand => ({
      kind: 'evict',
      onlyVolatile: input.number() === 1,
      keys: input.remaining(),
    }),
    unindex: (input): InternalCommand => ({
      kind: 'evict',
      onlyVolatile: false,
      indexId: input.number(),
      keys: input.remaining(),
    }),
    search: (input): InternalCommand => ({ kind: 'search', message: input.next() }),
    index: (input): InternalCommand => ({ kind: 'index', message: input.next() }),
    range: (input): InternalCommand => ({ kind: 'initialRange', interval: own.decodeInterval(input.next()) }),
    split: (input): InternalCommand => {
      const [interval, newSlot] = [own.decodeInterval(input.next()), own.decodeNewSlot(input.next())];
      return { kind: 'split', interval, newSlot };
    },
    expect: (input): InternalCommand => {
      return { kind: 'expectMerge', groupId: input.hasMore ? own.decodeNumber(input.next()) : undefined };
    },
    leave: (input): InternalCommand => ({ kind: 'leave', target: own.decodeMergeTarget(input.next()) }),
    merge: (input): InternalCommand => {
      const interval = own.decodeInterval(input.next());
      const [groupId, generationOffset] = [own.decodeNumber(input.next()), own.decodeNumber(input.next())];
      return { kind: 'merge', interval, groupId, generationOffset };
    },
    transact: (input): InternalCommand => ({ kind: 'transact', txn: decodeMetadataTxn(input.next()) }),
    digest: (input): InternalCommand => {
      const from = { row: input.next(), page: own.decodeNumber(input.next()) };
      return { kind: 'digest', from, bytes: own.decodeNumber(input.next()) };
    },
  } satisfies Record<string, (input: ArgReader) => InternalCommand>),
);

/** `waits`, the number of shared keys, and `n` for `omitsRecords` (feature level 8 and later). */
const LOCK_OPTIONS = /^([01])(?::(\d+))?(n)?$/;

function encodeLockOptions({ shared, waits, omitsRecords }: LockCommand): string {
  return `${waits ? 1 : 0}${shared.length > 0 ? `:${shared.length}` : ''}${omitsRecords ? 'n' : ''}`;
}

function decodeLockCommand(input: ArgReader): InternalCommand {
  const txnId = input.text();
  const options = LOCK_OPTIONS.exec(input.text());
  const keys = input.remaining();
  const shared = Number(options?.[2] ?? 0);
  if (options === null || shared > keys.length) throw new FormatError('invalid options in lock command');
  const exclusive = keys.length - shared;
  return {
    ...{ kind: 'lock', txnId, waits: options[1] === '1' },
    ...{ exclusive: keys.slice(0, exclusive), shared: keys.slice(exclusive) },
    ...(options[3] !== undefined && { omitsRecords: true }),
  };
}

function decodeLoadCommand(input: ArgReader): InternalCommand {
  const step = parseLoadStep(input.text());
  const restoreId = own.decodeNumber(input.next());
  return { kind: 'load', step, restoreId, keys: input.list(), values: input.remaining() };
}

export function encodeParticipantWriteSets(participants: readonly ParticipantWriteSet[]): Argv {
  return participants.flatMap(({ groupId, writeSet }) => [fromLatin1(String(groupId)), writeSet]);
}

export function decodeParticipantWriteSets(args: Argv): readonly ParticipantWriteSet[] {
  if (args.length % 2 === 1)
    throw new FormatError('invalid participant list: expected pairs of a group ID and a write set');
  const participants: ParticipantWriteSet[] = [];
  for (let at = 0; at < args.length; at += 2)
    participants.push({ groupId: parseNumber(args[at]!), writeSet: args[at + 1]! });
  return participants;
}

function decodeMetadataTxn(arg: Buffer): MetadataTxn {
  try {
    return JSON.parse(arg.toString()) as MetadataTxn;
  } catch (error) {
    throw new FormatError(`invalid metadata transaction: ${(error as Error).message}`);
  }
}

function encodeIds(ids: readonly number[]): Buffer {
  const out = new ByteWriter(2 * ids.length + 8).varint(ids.length);
  for (const id of ids) out.varint(id);
  return out.finish();
}

function decodeIds(bytes: Buffer): number[] {
  return decodeList(new ByteReader(bytes), (input) => input.varint());
}

function formatScanPosition(position: ScanPosition): string {
  return typeof position === 'number' ? String(position) : `=${position}`;
}

function parseScanPosition(text: string): ScanPosition {
  return text.startsWith('=') ? text.slice(1) : Number(text);
}

function encodeName(name: string): Buffer {
  return encodedNames.getOrInsertComputed(name, () => Buffer.from([INTERNAL_PREFIX, ...Buffer.from(name)]));
}

function parseNumber(arg: Buffer): number {
  const text = toLatin1(arg);
  if (!/^\d{1,16}$/.test(text))
    throw new FormatError(`invalid number ${JSON.stringify(text)} in internal command`);
  return Number(text);
}

function encodeList(args: Argv): Buffer {
  const out = new ByteWriter();
  encodeArgv(out, args);
  return out.finish();
}

/**
 * Reads the arguments of an internal command in order. Throws `FormatError` if there are too few or too many.
 */
class ArgReader {
  private at = 0;

  constructor(private readonly argv: Argv) {}

  get hasMore(): boolean {
    return this.at < this.argv.length;
  }

  next(): Buffer {
    const arg = this.argv[this.at++];
    if (arg === undefined) throw new FormatError('internal command has too few arguments');
    return arg;
  }

  text(): string {
    return toLatin1(this.next());
  }

  optionalTxnId(): string | undefined {
    const text = this.text();
    return text === '' ? undefined : text;
  }

  number(): number {
    return parseNumber(this.next());
  }

  list(): Argv {
    const input = new ByteReader(this.next());
    const args = decodeArgv(input);
    input.end();
    return args;
  }

  remaining(): Argv {
    const remaining = this.argv.slice(this.at);
    this.at = this.argv.length;
    return remaining;
  }

  end(): void {
    if (this.hasMore) throw new FormatError('internal command has too many arguments');
  }
}
