/**
 * While a copy follows its source, only the source decides when a key or a hash's field expires, as for its own replicas: it sends a command when
 * the time has come.
 *
 * If keys expired here by themselves, a key that a client of the source keeps alive at the last moment would be gone before that command arrives:
 * after an hour of loading that would be all sessions that are younger. So every expiry is written with a far-off time added, which marks it
 * as held, and which is taken off at the end.
 */

import { openPayload, sealPayload } from '../../rdb/dump-payload.js';
import { fieldsThatExpire } from '../../rdb/read-value.js';
import { LATEST_FIELD_MS, LATEST_MS } from '../../rdb/value.js';
import { writeValue } from '../../rdb/write-value.js';
import type { Env } from '../../runtime/env.js';
import { type Argv, bytesOf, findOption, type Word } from '../client/command-encoding.js';
import { type Asker, ask } from '../client/command-runner.js';
import { numberOf, textOf } from '../client/reply-accessors.js';
import { scan } from '../client/scan-keys.js';
import { nameOf } from './key-finder.js';

/** 36,000 years: longer than any real expiry, and within what a time may be. */
const HELD_MS = 2 ** 50;
/**
 * A field's expiry may not exceed `LATEST_FIELD_MS`, so fields are held in a narrower range: times up to the year 2248 are shifted to the
 * years 3363 to 3642. Later times need no holding.
 */
const FIELDS_HELD_MS = 5 * 2 ** 43;
const FIELDS_SPAN_MS = 2 ** 43;

/** In one script, so that no client's own expiry is changed: clients may use the table already. */
const RELEASE = `local at = redis.call('PEXPIRETIME', KEYS[1])
if at >= tonumber(ARGV[1]) then redis.call('PEXPIREAT', KEYS[1], string.format('%.0f', at - ARGV[1])) end`;

/** The same for some of a hash's fields. Answers the cursor to go on from. */
const RELEASE_FIELDS = `local page = redis.call('HSCAN', KEYS[1], ARGV[2], 'COUNT', 200)
for at = 1, #page[2], 2 do
  local field = page[2][at]
  local time = redis.call('HPEXPIRETIME', KEYS[1], 'FIELDS', 1, field)[1]
  if time >= tonumber(ARGV[1]) and time < ARGV[1] + ${FIELDS_SPAN_MS} then
    redis.call('HPEXPIREAT', KEYS[1], string.format('%.0f', time - ARGV[1]), 'FIELDS', 1, field)
  end
end
return page[1]`;

export interface Held {
  readonly argv: Argv;
  /** The time is of fields of a hash, and not of the key. */
  readonly ofFields: boolean;
}

/** The command with its absolute time held. Times that count from now are left alone: they can only expire later than at the source. */
export function withHeldExpiry(argv: Argv): Held {
  const name = nameOf(argv);
  const ofFields = name === 'hpexpireat' || name === 'hgetex' || name === 'hsetex';
  if (name === 'restore' || name === 'restore-asking') return restored(argv);
  const at = placeOfTime(name, argv);
  return at === undefined
    ? { argv, ofFields: false }
    : { argv: argv.with(at, (ofFields ? heldFieldTime : heldWord)(argv[at]!)), ofFields };
}

function heldWord(time: Word): number {
  return Math.min(Number(String(time)), LATEST_MS) + HELD_MS;
}

function heldFieldTime(time: Word): number {
  const atMs = Number(String(time));
  if (atMs < FIELDS_SPAN_MS) return atMs + FIELDS_HELD_MS;
  // A time within the range of held times would be mistaken for one, so it moves to the end of that range.
  if (atMs >= FIELDS_HELD_MS)
    return Math.min(Math.max(atMs, FIELDS_HELD_MS + FIELDS_SPAN_MS), LATEST_FIELD_MS);
  return atMs;
}

/** Where a command's options begin. */
const OPTIONS_FROM: Readonly<Record<string, number>> = { set: 3, getex: 2, hgetex: 2, hsetex: 2, increx: 2 };

function placeOfTime(name: string, argv: Argv): number | undefined {
  if (name === 'pexpireat' || name === 'hpexpireat') return 2;
  if (name === 'msetex') return placeAfterPxat(argv, 2 + 2 * Number(String(argv[1])));
  const from = OPTIONS_FROM[name];
  return from === undefined ? undefined : placeAfterPxat(argv, from);
}

/** The position of the argument of PXAT. */
function placeAfterPxat(argv: Argv, from: number): number | undefined {
  const at = findOption(argv, from, ['pxat'], nameOf(argv) === 'hsetex' ? 2 : 1);
  return at < 0 ? undefined : at + 1;
}

/** Holds the key's time, and the times inside the value. */
function restored(argv: Argv): Held {
  const isMortal = Number(String(argv[2])) !== 0 && findOption(argv, 4, ['absttl']) >= 0;
  const value = withHeldFields(bytesOf(argv[3]!));
  const timed = isMortal ? argv.with(2, heldWord(argv[2]!)) : argv;
  return { argv: value === undefined ? timed : timed.with(3, value), ofFields: value !== undefined };
}

/** Undefined when no field expires, or the payload is broken: the target will say so. */
function withHeldFields(payload: Buffer): Buffer | undefined {
  const opened = openPayload(payload);
  const fields = opened && fieldsThatExpire(opened);
  if (fields === undefined) return undefined;
  const held = fields.map((field) =>
    field.expireAtMs === undefined ? field : { ...field, expireAtMs: heldFieldTime(field.expireAtMs) },
  );
  return sealPayload(
    writeValue({ kind: 'hash', count: held.length, fields: held, firstDeathMs: FIELDS_SPAN_MS }),
  );
}

/** Gives all keys of a table their real expiries back, and with `hasFields` those of hashes' fields, too. */
export async function releaseExpiries(
  asker: Asker,
  env: Env,
  database: string,
  hasFields: boolean,
): Promise<void> {
  const select: Argv = ['SELECT', database];
  for await (const keys of scan(asker, env, database)) {
    const times = await ask(asker, env, [select, ...keys.map((key): Argv => ['PEXPIRETIME', key])]);
    const held = keys.filter((_, at) => (numberOf(times[at + 1]) ?? 0) >= HELD_MS);
    if (hasFields) await releaseFields(asker, env, select, keys);
    await ask(asker, env, [select, ...held.map((key): Argv => ['EVAL', RELEASE, 1, key, HELD_MS])]);
  }
}

async function releaseFields(asker: Asker, env: Env, select: Argv, keys: readonly Buffer[]): Promise<void> {
  const types = await ask(asker, env, [select, ...keys.map((key): Argv => ['TYPE', key])]);
  let left = keys
    .filter((_, at) => textOf(types[at + 1]) === 'hash')
    .map((key) => ({ key, cursor: '0' as string | undefined }));
  while (left.length > 0) {
    const [, ...next] = await ask(asker, env, [
      select,
      ...left.map(({ key, cursor }): Argv => ['EVAL', RELEASE_FIELDS, 1, key, FIELDS_HELD_MS, cursor!]),
    ]);
    left = left
      .map(({ key }, at) => ({ key, cursor: textOf(next[at]) }))
      .filter(({ cursor }) => cursor !== undefined && cursor !== '0');
  }
}
