/**
 * Defers expiry during a live import, so that only the source decides when a key or hash field expires. As
 * with its own replicas, the source sends an explicit command at that time.
 *
 * If keys expired on the target independently, a key whose TTL is extended on the source at the last moment
 * would be gone before that command arrived. After an initial sync of one hour, this would affect every
 * session with a shorter TTL. So a large offset is added to every expiry time, which also marks it as
 * deferred, and the offset is subtracted when the import finishes.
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

/**
 * The offset added to key expiries: about 36,000 years, which is later than any real expiry but still a valid
 * time.
 */
const KEY_OFFSET_MS = 2 ** 50;
/**
 * The offset added to field expiries. These cannot exceed `FIELD_EXPIRY_MS_MAX`, so a narrower range is used:
 * times up to the year 2248 are shifted to the years 3363 to 3642. Later times do not need to be deferred.
 */
const FIELD_OFFSET_MS = 5 * 2 ** 43;
const FIELD_RANGE_MS = 2 ** 43;

/**
 * Subtracts the offset from a key's expiry. A script makes this atomic, because clients may already be using
 * the table and setting their own expiries.
 */
const RESTORE_KEY_EXPIRY_SCRIPT = `local at = redis.call('PEXPIRETIME', KEYS[1])
if at >= tonumber(ARGV[1]) then redis.call('PEXPIREAT', KEYS[1], string.format('%.0f', at - ARGV[1])) end`;

/** Subtracts the offset from the expiries of one page of a hash's fields. Returns the next HSCAN cursor. */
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
  /** True if the command sets expiries on hash fields, as opposed to the key itself. */
  readonly ofFields: boolean;
}

/**
 * Returns the command with its absolute expiry deferred. Relative expiries are left unchanged, because they
 * can only take effect later than on the source.
 */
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
  // A real time inside the shifted range would be mistaken for a deferred one, so move it to the end of that
  // range.
  if (atMs >= FIELD_OFFSET_MS)
    return Math.min(Math.max(atMs, FIELD_OFFSET_MS + FIELD_RANGE_MS), FIELD_EXPIRY_MS_MAX);
  return atMs;
}

/** The index of the first option of each command that accepts PXAT. */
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

/** Returns the index of the argument that follows PXAT. */
function findPxatArg(argv: Argv, from: number): number | undefined {
  const at = findOption(argv, from, ['pxat'], commandName(argv) === 'hsetex' ? 2 : 1);
  return at < 0 ? undefined : at + 1;
}

/** Defers the expiries in a RESTORE command: the key's own, and those of the hash fields in the payload. */
function deferRestoreExpiries(argv: Argv): DeferredCommand {
  const hasAbsoluteTtl = Number(String(argv[2])) !== 0 && findOption(argv, 4, ['absttl']) >= 0;
  const value = deferPayloadFieldExpiries(argToBuffer(argv[3]!));
  const rewritten = hasAbsoluteTtl ? argv.with(2, deferKeyExpiry(argv[2]!)) : argv;
  return { argv: value === undefined ? rewritten : rewritten.with(3, value), ofFields: value !== undefined };
}

/**
 * Returns undefined if no field has an expiry, or if the payload is invalid, which the target will report.
 */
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

/** Restores the real expiry of every key in a table and, if `hasFields` is set, of every hash field. */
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
