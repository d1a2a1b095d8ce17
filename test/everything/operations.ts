/** The operations that clients send, and their encoding as Redis commands. Each one must take effect atomically. */
import { isRead, lookupCommand, resolveCommand } from '../../src/commands/core/command-table.js';
import type { Reply } from '../../src/resp/reply.js';
import { sha1Hex } from '../../src/util/hashes.js';

/** The arguments of a command, with one character for each byte. */
export type Line = readonly string[];

export interface Command {
  readonly kind: 'command';
  readonly table: string;
  readonly line: Line;
}

/** A script that runs `commands` and returns their replies. */
export interface Script {
  readonly kind: 'script';
  readonly table: string;
  readonly commands: readonly Command[];
  readonly declared: readonly string[];
  readonly via: 'eval' | 'evalsha' | 'fcall';
  readonly isReadOnly: boolean;
  /** Makes the text of an EVAL distinct, because nodes remember how to route each text. */
  readonly variant: number;
}

export type Call = Command | Script;

export interface Watch {
  readonly kind: 'watch';
  readonly table: string;
  readonly keys: readonly string[];
}

export interface Transaction {
  readonly kind: 'multi';
  /** The table that is selected before and afterward. */
  readonly table: string;
  readonly calls: readonly Call[];
  readonly watch?: Watch;
}

export type Operation = Call | Watch | Transaction;

export type Result =
  | { readonly kind: 'done'; readonly reply: Reply }
  /** The operation had no effect. */
  | { readonly kind: 'rejected'; readonly error: string }
  | { readonly kind: 'unknown'; readonly error: string };

export interface Caller {
  readonly number: number;
  /** Whether the client is logged in as the user of `acl.ts`. */
  readonly isRestricted: boolean;
}

/** An operation as its client saw it. `start` and `end` are positions in real-time order. */
export interface Observation {
  readonly caller: Caller;
  readonly operation: Operation;
  readonly result: Result;
  readonly start: number;
  readonly end: number;
}

/** Runs the commands in ARGV, each of which is preceded by its length. */
export const SCRIPT = `local replies, at = {}, 1
while at <= #ARGV do
  local last = at + tonumber(ARGV[at])
  replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, last))
  at = last + 1
end
return replies`;
export const SCRIPT_DIGEST = sha1Hex(Buffer.from(SCRIPT));
export const LIBRARY = `#!lua name=everything
local function run(KEYS, ARGV) ${SCRIPT} end
redis.register_function('run', run)
redis.register_function{function_name='run_ro', callback=run, flags={'no-writes'}}`;

export function command(table: string, line: Line): Command {
  return { kind: 'command', table, line };
}

export function toArgv(line: Line): Buffer[] {
  return line.map((arg) => Buffer.from(arg, 'latin1'));
}

export function keysOf(line: Line): string[] {
  const request = resolveCommand(toArgv(line));
  return request.kind === 'rejected' ? [] : request.keys.map((key) => key.toString('latin1'));
}

export function specOf(line: Line): ReturnType<typeof lookupCommand> {
  return lookupCommand(toArgv(line.slice(0, 2)));
}

export function onlyReads({ line }: Command): boolean {
  const spec = specOf(line);
  return spec !== undefined && isRead(spec);
}

export function isBlocking(line: Line): boolean {
  return specOf(line)?.blocking !== undefined && (line[0]!.startsWith('b') || line.includes('block'));
}

/** Returns true if the command may use keys other than those in its arguments. */
export function usesAnyKey(line: Line): boolean {
  return keysOf(line).length === 0 || (line[0]!.startsWith('sort') && line.some((arg) => arg.includes('*')));
}

/** Returns true for commands such as SCAN, which do not promise to see the table at one instant. */
export function isScan(line: Line): boolean {
  return specOf(line)?.policy?.response === 'special' && keysOf(line).length === 0;
}

export function commandsOf(operation: Operation): readonly Command[] {
  if (operation.kind === 'multi') return operation.calls.flatMap(commandsOf);
  if (operation.kind === 'watch') return [];
  return operation.kind === 'script' ? operation.commands : [operation];
}

/** Returns the commands to send. The reply to the last one is the operation's. */
export function encode(operation: Operation): readonly Line[] {
  if (operation.kind === 'watch') return [['watch', ...operation.keys]];
  if (operation.kind !== 'multi') return [encodeCall(operation)];
  let selected = operation.table;
  const select = (table: string): Line[] => {
    if (table === selected) return [];
    selected = table;
    return [['select', table]];
  };
  const queued = operation.calls.flatMap((call) => [...select(call.table), encodeCall(call)]);
  return [['multi'], ...queued, ...select(operation.table), ['exec']];
}

function encodeCall(call: Call): Line {
  if (call.kind === 'command') return call.line;
  const { via, declared, commands, variant } = call;
  const suffix = call.isReadOnly ? '_ro' : '';
  const code = { eval: `${SCRIPT} -- ${variant}`, evalsha: SCRIPT_DIGEST, fcall: `run${suffix}` }[via];
  const args = commands.flatMap(({ line }) => [`${line.length}`, ...line]);
  return [via + suffix, code, `${declared.length}`, ...declared, ...args];
}

export function abbreviate(text: string, length = 300): string {
  return text.length <= length ? text : `${text.slice(0, length)}...(${text.length})`;
}

export function describeLine(line: Line): string {
  const show = (arg: string): string =>
    arg.startsWith(SCRIPT) ? 'SCRIPT' : abbreviate(/^[!-~]+$/.test(arg) ? arg : JSON.stringify(arg), 30);
  return abbreviate(line.map(show).join(' '));
}
