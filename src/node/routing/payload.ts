/**
 * The payload of a request that a node sends to a slot's leader, and its wire encoding. A payload is encoded
 * as a list of commands, like a request body in the log (`slot/model/request-body-codec.ts`). If the client
 * has watched keys in the slot, its commands are preceded by:
 *
 *     WATCH token key ...        one for each WATCH
 *
 * A cross-slot transaction is encoded as:
 *
 *     unit [sizes]               this name and the next two start with a zero byte; sizes is a list of varints
 *     watched groupId token key ...
 *     table tableId              the table of the following commands, up to the next `table`
 *     the commands
 *
 * The previous release uses the same encoding without `sizes`, so it must not change.
 */

import { NO_TOUCH, withFlag } from '../../slot/model/call-flags.js';
import { decodeList } from '../../slot/model/list-codec.js';
import type { CommandBatch, RequestBody, WatchedKeys } from '../../slot/model/request-body.js';
import {
  bodyFromCommands,
  bodyToCommands,
  decodeCall,
  encodeCall,
  hasPrefix,
} from '../../slot/model/request-body-codec.js';
import type { Argv } from '../../slot/model/state-machine.js';
import {
  ByteReader,
  ByteWriter,
  compareRanges,
  FormatError,
  fromLatin1,
  toLatin1,
} from '../../util/bytes.js';
import { sumOf } from '../../util/lists.js';
import type { DistTxn, TableCommand, Watched } from './dist-txn.js';

/** The commands for one slot (shard), or a cross-slot transaction, which the encoding calls `unit`. */
export type Payload = RequestBody | DistTxn;

const WATCH = Buffer.from('WATCH');
const [DIST_TXN, WATCHED, TABLE] = ['unit', 'watched', 'table'].map((name) => Buffer.from(`\0${name}`)) as [
  Buffer,
  Buffer,
  Buffer,
];

/** Returns whether the payload is encoded as an atomic batch. */
export function isAtomic(payload: Payload): boolean {
  return payload.kind === 'atomic' || payload.kind === 'distTxn' || payload.watched !== undefined;
}

export function encodePayload(payload: Payload): readonly Argv[] {
  if (payload.kind === 'distTxn') return encodeDistTxn(payload);
  const commands = bodyToCommands(payload);
  if (payload.watched === undefined) return commands;
  return [...payload.watched.map(({ token, keys }) => [WATCH, toArg(token), ...keys]), ...commands];
}

/** Decodes a payload. Throws `FormatError` if it is malformed. */
export function decodePayload(kind: CommandBatch['kind'], encoded: readonly Argv[]): Payload {
  if (kind === 'pipelined' || encoded.length === 0) return bodyFromCommands(kind, encoded);
  if (isNamed(encoded[0]!, DIST_TXN)) return decodeDistTxn(encoded);
  if (!isNamed(encoded[0]!, WATCH)) return bodyFromCommands(kind, encoded);
  const watches = encoded.filter((argv) => isNamed(argv, WATCH));
  const body = bodyFromCommands(kind, encoded.slice(watches.length));
  return { ...body, watched: watches.map(([, ...args]) => decodeWatchedKeys(args)) };
}

export function withNoTouch<P extends Payload>(payload: P): P {
  if (payload.kind === 'step') return payload;
  if (payload.kind !== 'distTxn') return { ...payload, flags: NO_TOUCH };
  return { ...payload, commands: payload.commands.map((command) => withFlag(command, NO_TOUCH)) };
}

function encodeDistTxn({ watched, commands, unitSizes }: DistTxn): readonly Argv[] {
  const sizes = unitSizes?.reduce((out, size) => out.varint(size), new ByteWriter().varint(unitSizes.length));
  const encoded: Argv[] = [sizes === undefined ? [DIST_TXN] : [DIST_TXN, sizes.finish()]];
  for (const { groupId, token, keys } of watched)
    encoded.push([WATCHED, toArg(groupId), toArg(token), ...keys]);
  let tableId: number | undefined;
  for (const command of commands) {
    if (command.tableId !== tableId) encoded.push([TABLE, toArg(command.tableId)]);
    ({ tableId } = command);
    encoded.push(encodeCall(command));
  }
  return encoded;
}

function decodeDistTxn(encoded: readonly Argv[]): DistTxn {
  const watched: Watched[] = [];
  const commands: TableCommand[] = [];
  let tableId = 0;
  for (let at = 1; at < encoded.length; at++) {
    const argv = encoded[at]!;
    if (isNamed(argv, TABLE)) tableId = parseNumber(argv[1]);
    else if (isNamed(argv, WATCHED))
      watched.push({ groupId: parseNumber(argv[1]), ...decodeWatchedKeys(argv.slice(2)) });
    else
      commands.push(hasPrefix(argv) ? { tableId, ...decodeCall(argv) } : { tableId, argv, user: undefined });
  }
  const sizes = encoded[0]![1];
  if (sizes === undefined) return { kind: 'distTxn', watched, commands };
  const unitSizes = decodeList(new ByteReader(sizes), (input) => input.varint());
  if (sumOf(unitSizes, (size) => size) !== commands.length)
    throw new FormatError('the units of a pipeline do not match its commands');
  return { kind: 'distTxn', watched, commands, unitSizes };
}

function isNamed(argv: Argv, name: Buffer): boolean {
  return argv.length > 0 && compareRanges(argv[0]!, 0, argv[0]!.length, name, 0, name.length) === 0;
}

function decodeWatchedKeys([token, ...keys]: Argv): WatchedKeys {
  if (token === undefined) throw new FormatError('watched keys have no token');
  return { token: token.toString('latin1'), keys };
}

function toArg(value: number | string): Buffer {
  return fromLatin1(String(value));
}

function parseNumber(arg: Buffer | undefined): number {
  const text = arg === undefined ? '' : toLatin1(arg);
  if (!/^\d{1,16}$/.test(text))
    throw new FormatError(`invalid number ${JSON.stringify(text)} in a cross-slot transaction`);
  return Number(text);
}

/** Returns whether the result of a read is a single reply for a client or a query, which may be replaced by an error. */
export function acceptsErrorReply(body: Payload): boolean {
  if (body.kind === 'distTxn') return (body.unitSizes?.[0] ?? body.commands.length) === 1;
  return isSearch(body) || (body.kind === 'pipelined' && body.commands.length === 1);
}

export function isSearch(body: Payload | undefined): boolean {
  return body?.kind === 'step' && body.command.kind === 'search';
}
