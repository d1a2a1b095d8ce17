/**
 * What a node asks of the leader of a slot's group, and how it is written between nodes: as a list of commands, like a command group in the log
 * (slot/model/request-body-codec.ts). The commands of a client that has watched keys of the slot are preceded by
 *
 *     WATCH token key ...        one for each WATCH
 *
 * and a unit over several slots is
 *
 *     unit                       this name and the next two begin with a zero byte
 *     watched groupId token key ...
 *     table tableId              the table of the commands that follow, up to the next `table`
 *     the commands
 *
 * The older release 859279b uses the same encoding.
 */

import type { CommandGroup, Group, WatchedKeys } from '../../slot/model/request-body.js';
import {
  readCommands,
  userOf,
  withoutUser,
  withUser,
  writtenCommands,
} from '../../slot/model/request-body-codec.js';
import type { Argv } from '../../slot/model/state-machine.js';
import { FormatError } from '../../util/bytes.js';
import type { TableCommand, Unit, Watched } from './dist-txn.js';

export type Payload = Group | Unit;

const GUARD = Buffer.from('WATCH');
const [UNIT, WATCHED, TABLE] = ['unit', 'watched', 'table'].map((name) => Buffer.from(`\0${name}`)) as [
  Buffer,
  Buffer,
  Buffer,
];

/** Whether it is written as an atomic group. */
export function isAtomic(payload: Payload): boolean {
  return payload.kind === 'atomic' || payload.kind === 'unit' || payload.watched !== undefined;
}

export function encodePayload(payload: Payload): readonly Argv[] {
  if (payload.kind === 'unit') return writtenUnit(payload);
  const commands = writtenCommands(payload);
  if (payload.watched === undefined) return commands;
  return [...payload.watched.map(({ token, keys }) => [GUARD, word(token), ...keys]), ...commands];
}

/** Throws FormatError. */
export function decodePayload(kind: CommandGroup['kind'], written: readonly Argv[]): Payload {
  const name = written[0]?.[0];
  if (kind === 'lone' || name === undefined) return readCommands(kind, written);
  if (name.equals(UNIT)) return readUnit(written.slice(1));
  if (!name.equals(GUARD)) return readCommands(kind, written);
  const guards = written.filter(([first]) => first?.equals(GUARD));
  const group = readCommands(kind, written.slice(guards.length));
  return { ...group, watched: guards.map(([, ...words]) => watchedOf(words)) };
}

function writtenUnit({ watched, commands }: Unit): readonly Argv[] {
  const guards = watched.map(({ groupId, token, keys }) => [WATCHED, word(groupId), word(token), ...keys]);
  const inTables = commands.flatMap(({ tableId, argv, user }, at) => {
    const written = withUser(argv, user);
    return tableId === commands[at - 1]?.tableId ? [written] : [[TABLE, word(tableId)], written];
  });
  return [[UNIT], ...guards, ...inTables];
}

function readUnit(written: readonly Argv[]): Unit {
  const watched: Watched[] = [];
  const commands: TableCommand[] = [];
  let tableId = 0;
  for (const argv of written) {
    const [name, first, ...rest] = argv;
    if (name?.equals(WATCHED)) watched.push({ groupId: numberOf(first), ...watchedOf(rest) });
    else if (name?.equals(TABLE)) tableId = numberOf(first);
    else commands.push({ tableId, argv: withoutUser(argv), user: userOf(argv) });
  }
  return { kind: 'unit', watched, commands };
}

function watchedOf([token, ...keys]: Argv): WatchedKeys {
  if (token === undefined) throw new FormatError('watched keys without a token');
  return { token: token.toString('latin1'), keys };
}

function word(value: number | string): Buffer {
  return Buffer.from(String(value), 'latin1');
}

function numberOf(word: Buffer | undefined): number {
  const text = word?.toString('latin1') ?? '';
  if (!/^\d{1,16}$/.test(text)) throw new FormatError(`number ${JSON.stringify(text)} in a unit`);
  return Number(text);
}
