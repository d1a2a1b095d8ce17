/**
 * While a copy follows its source, only the source decides when a key or a hash's field expires, as for its own replicas: it sends a command when
 * the time has come.
 *
 * If keys expired here by themselves, a key that a client of the source keeps alive at the last moment would be gone before that command arrives:
 * after an hour of loading that would be all sessions that are younger. So every expiry is written with a far-off time added, which marks it
 * as held, and which is taken off at the end.
 */

import { decodeDumpPayload, encodeDumpPayload } from '../../rdb/dump-payload.js';
import { readExpiringHashFields } from '../../rdb/read-value.js';
import { FIELD_EXPIRY_MS_MAX, KEY_EXPIRY_MS_MAX } from '../../rdb/value.js';
import { writeValue } from '../../rdb/write-value.js';
import type { Env } from '../../runtime/env.js';
import { type Arg, type Argv, argToBuffer, findOption } from '../client/command-encoding.js';
import { type CommandRunner, sendWithRetries } from '../client/command-runner.js';
import { replyNumber, replyText } from '../client/reply-accessors.js';
import { scanKeys } from '../client/scan-keys.js';
import { commandName } from './key-finder.js';

/** 36,000 years: longer than any real expiry, and within what a time may be. */
const KEY_OFFSET_MS = 2 ** 50;
/**
 * A field's expiry may not exceed `FIELD_EXPIRY_MS_MAX`, so fields are held in a narrower range: times up to the year 2248 are shifted to the
 * years 3363 to 3642. Later times need no holding.
 */
const FIELD_OFFSET_MS = 5 * 2 ** 43;
const FIELD_RANGE_MS = 2 ** 43;

/** In one script, so that no client's own expiry is changed: clients may use the table already. */
const RESTORE_KEY_EXPIRY_SCRIPT = `local at = redis.call('PEXPIRETIME', KEYS[1])
if at >= tonumber(ARGV[1]) then redis.call('PEXPIREAT', KEYS[1], string.format('%.0f', at - ARGV[1])) end`;

/** The same for some of a hash's fields. Answers the cursor to go on from. */
const RESTORE_FIELD_EXPIRIES_SCRIPT = `local page = redis.call('HSCAN', KEYS[1], ARGV[2], 'COUNT', 200)
for at = 1, #page[2], 2 do
  local field = page[2][at]
  local time = redis.call('HPEXPIRETIME', KEYS[1], 'FIELDS', 1, field)[1]
  if time >= tonumber(ARGV[1]) and time < ARGV[1] + ${FIELD_RANGE_MS} then
    redis.call('HPEXPIREAT', KEYS[1], string.format('%.0f', time - ARGV[1]), 'FIELDS', 1, field)
  end
end
return page[1]`;

export interface DeferredCommand {
  readonly argv: Argv;
  /** The time is of fields of a hash, and not of the key. */
  readonly ofFields: boolean;
}

/** The command with its absolute time held. Times that count from now are left alone: they can only expire later than at the source. */
export function withDeferredExpiry(argv: Argv): DeferredCommand {
  const name = commandName(argv);
  const ofFields = name === 'hpexpireat' || name === 'hgetex' || name === 'hsetex';
  if (name === 'restore' || name === 'restore-asking') return deferRestoreExpiries(argv);
  const at = findExpiryArg(name, argv);
  return at === undefined
    ? { argv, ofFields: false }
    : { argv: argv.with(at, (ofFields ? deferFieldExpiry : deferKeyExpiry)(argv[at]!)), ofFields };
}

function deferKeyExpiry(time: Arg): number {
  return Math.min(Number(String(time)), KEY_EXPIRY_MS_MAX) + KEY_OFFSET_MS;
}

function deferFieldExpiry(time: Arg): number {
  const atMs = Number(String(time));
  if (atMs < FIELD_RANGE_MS) return atMs + FIELD_OFFSET_MS;
  // A time within the range of held times would be mistaken for one, so it moves to the end of that range.
  if (atMs >= FIELD_OFFSET_MS)
    return Math.min(Math.max(atMs, FIELD_OFFSET_MS + FIELD_RANGE_MS), FIELD_EXPIRY_MS_MAX);
  return atMs;
}

/** Where a command's options begin. */
const FIRST_OPTION_INDEX: Readonly<Record<string, number>> = {
  set: 3,
  getex: 2,
  hgetex: 2,
  hsetex: 2,
  increx: 2,
};

function findExpiryArg(name: string, argv: Argv): number | undefined {
  if (name === 'pexpireat' || name === 'hpexpireat') return 2;
  if (name === 'msetex') return findPxatArg(argv, 2 + 2 * Number(String(argv[1])));
  const from = FIRST_OPTION_INDEX[name];
  return from === undefined ? undefined : findPxatArg(argv, from);
}

/** The position of the argument of PXAT. */
function findPxatArg(argv: Argv, from: number): number | undefined {
  const at = findOption(argv, from, ['pxat'], commandName(argv) === 'hsetex' ? 2 : 1);
  return at < 0 ? undefined : at + 1;
}

/** Holds the key's time, and the times inside the value. */
function deferRestoreExpiries(argv: Argv): DeferredCommand {
  const hasAbsoluteTtl = Number(String(argv[2])) !== 0 && findOption(argv, 4, ['absttl']) >= 0;
  const value = deferPayloadFieldExpiries(argToBuffer(argv[3]!));
  const rewritten = hasAbsoluteTtl ? argv.with(2, deferKeyExpiry(argv[2]!)) : argv;
  return { argv: value === undefined ? rewritten : rewritten.with(3, value), ofFields: value !== undefined };
}

/** Undefined when no field expires, or the payload is broken: the target will say so. */
function deferPayloadFieldExpiries(payload: Buffer): Buffer | undefined {
  const opened = decodeDumpPayload(payload);
  const fields = opened && readExpiringHashFields(opened);
  if (fields === undefined) return undefined;
  const deferred = fields.map((field) =>
    field.expireAtMs === undefined ? field : { ...field, expireAtMs: deferFieldExpiry(field.expireAtMs) },
  );
  return encodeDumpPayload(
    writeValue({ kind: 'hash', count: deferred.length, fields: deferred, firstExpiryMs: FIELD_RANGE_MS }),
  );
}

/** Gives all keys of a table their real expiries back, and with `hasFields` those of hashes' fields, too. */
export async function restoreExpiries(
  runner: CommandRunner,
  env: Env,
  database: string,
  hasFields: boolean,
): Promise<void> {
  const select: Argv = ['SELECT', database];
  for await (const keys of scanKeys(runner, env, database)) {
    const times = await sendWithRetries(runner, env, [
      select,
      ...keys.map((key): Argv => ['PEXPIRETIME', key]),
    ]);
    const deferred = keys.filter((_, at) => (replyNumber(times[at + 1]) ?? 0) >= KEY_OFFSET_MS);
    if (hasFields) await restoreFieldExpiries(runner, env, select, keys);
    await sendWithRetries(runner, env, [
      select,
      ...deferred.map((key): Argv => ['EVAL', RESTORE_KEY_EXPIRY_SCRIPT, 1, key, KEY_OFFSET_MS]),
    ]);
  }
}

async function restoreFieldExpiries(
  runner: CommandRunner,
  env: Env,
  select: Argv,
  keys: readonly Buffer[],
): Promise<void> {
  const types = await sendWithRetries(runner, env, [select, ...keys.map((key): Argv => ['TYPE', key])]);
  let pending = keys
    .filter((_, at) => replyText(types[at + 1]) === 'hash')
    .map((key) => ({ key, cursor: '0' as string | undefined }));
  while (pending.length > 0) {
    const [, ...next] = await sendWithRetries(runner, env, [
      select,
      ...pending.map(
        ({ key, cursor }): Argv => ['EVAL', RESTORE_FIELD_EXPIRIES_SCRIPT, 1, key, FIELD_OFFSET_MS, cursor!],
      ),
    ]);
    pending = pending
      .map(({ key }, at) => ({ key, cursor: replyText(next[at]) }))
      .filter(({ cursor }) => cursor !== undefined && cursor !== '0');
  }
}
