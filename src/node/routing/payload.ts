/**
 * The payload of a request that a node sends to a slot's leader, and its wire encoding. A payload is encoded
 * as a list of commands, like a request body in the log (`slot/model/request-body-codec.ts`). If the client
 * has watched keys in the slot, its commands are preceded by:
 *
 *     WATCH token key ...        one for each WATCH
 *
 * A cross-slot transaction is encoded as:
 *
 *     unit                       this name and the next two start with a zero byte
 *     watched groupId token key ...
 *     table tableId              the table of the following commands, up to the next `table`
 *     the commands
 *
 * The previous release uses the same encoding, so it must not change.
 */

import { NO_TOUCH, withFlag } from '../../slot/model/call-flags.js';
import type { CommandBatch, RequestBody, WatchedKeys } from '../../slot/model/request-body.js';
import {
  bodyFromCommands,
  bodyToCommands,
  decodeCall,
  encodeCall,
} from '../../slot/model/request-body-codec.js';
import type { Argv } from '../../slot/model/state-machine.js';
import { FormatError } from '../../util/bytes.js';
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
  const name = encoded[0]?.[0];
  if (kind === 'pipelined' || name === undefined) return bodyFromCommands(kind, encoded);
  if (name.equals(DIST_TXN)) return decodeDistTxn(encoded.slice(1));
  if (!name.equals(WATCH)) return bodyFromCommands(kind, encoded);
  const watches = encoded.filter(([first]) => first?.equals(WATCH));
  const body = bodyFromCommands(kind, encoded.slice(watches.length));
  return { ...body, watched: watches.map(([, ...args]) => decodeWatchedKeys(args)) };
}

export function withNoTouch<P extends Payload>(payload: P): P {
  if (payload.kind === 'step') return payload;
  if (payload.kind !== 'distTxn') return { ...payload, flags: NO_TOUCH };
  return { ...payload, commands: payload.commands.map((command) => withFlag(command, NO_TOUCH)) };
}

function encodeDistTxn({ watched, commands }: DistTxn): readonly Argv[] {
  const watches = watched.map(({ groupId, token, keys }) => [WATCHED, toArg(groupId), toArg(token), ...keys]);
  const tableCommands = commands.flatMap(({ tableId, ...call }, at) => {
    const encoded = encodeCall(call);
    return tableId === commands[at - 1]?.tableId ? [encoded] : [[TABLE, toArg(tableId)], encoded];
  });
  return [[DIST_TXN], ...watches, ...tableCommands];
}

function decodeDistTxn(encoded: readonly Argv[]): DistTxn {
  const watched: Watched[] = [];
  const commands: TableCommand[] = [];
  let tableId = 0;
  for (const argv of encoded) {
    const [name, first, ...rest] = argv;
    if (name?.equals(WATCHED)) watched.push({ groupId: parseNumber(first), ...decodeWatchedKeys(rest) });
    else if (name?.equals(TABLE)) tableId = parseNumber(first);
    else commands.push({ tableId, ...decodeCall(argv) });
  }
  return { kind: 'distTxn', watched, commands };
}

function decodeWatchedKeys([token, ...keys]: Argv): WatchedKeys {
  if (token === undefined) throw new FormatError('watched keys have no token');
  return { token: token.toString('latin1'), keys };
}

function toArg(value: number | string): Buffer {
  return Buffer.from(String(value), 'latin1');
}

function parseNumber(arg: Buffer | undefined): number {
  const text = arg?.toString('latin1') ?? '';
  if (!/^\d{1,16}$/.test(text))
    throw new FormatError(`invalid number ${JSON.stringify(text)} in a cross-slot transaction`);
  return Number(text);
}

/** Returns whether the result of a read is a single reply for a client or a query, which may be replaced by an error. */
export function acceptsErrorReply(body: Payload): boolean {
  return isSearch(body) || (body.kind === 'pipelined' && body.commands.length === 1);
}

export function isSearch(body: Payload | undefined): boolean {
  return body?.kind === 'step' && body.command.kind === 'search';
}
