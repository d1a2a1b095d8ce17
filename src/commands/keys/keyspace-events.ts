/**
 * Keyspace notifications: derives the events that a command generates. As in Redis, each event has a
 * one-letter class and a name.
 *
 * Events are derived from the state of each key before and after the command. By default a changed key gets
 * one event with the command's name, so a new command needs no code here.
 * `commands/keys/keyspace-event-rules.ts` describes the commands that differ.
 *
 * Only the leader derives events, so nothing here may change the transaction. There are no events for key
 * misses.
 */

import type { Reply } from '../../resp/reply.js';
import { ANY_KEY, type KeyChange, type KeyRecord, type KeySummary, type Txn } from '../../slot/model/txn.js';
import { hasExpired } from '../../slot/state/keyspace.js';
import { toLatin1 } from '../../util/bytes.js';
import type { CommandSpec } from '../core/command-spec.js';
import type { Args } from '../core/key-specs.js';
import { type KeyStep, ruleFor } from './keyspace-event-rules.js';

const CLASSES: Readonly<Partial<Record<KeyRecord['kind'], string>>> = {
  string: '$',
  list: 'l',
  set: 's',
  hash: 'h',
  zset: 'z',
  stream: 't',
};
/** The event class for values of module types. */
const MODULE_CLASS = 'd';
/** Events whose class does not depend on the type of the value. */
const FIXED_CLASSES: Readonly<Record<string, string>> = {
  new: 'n',
  expired: 'x',
  del: 'g',
  expire: 'g',
  persist: 'g',
  restore: 'g',
  rename_from: 'g',
  rename_to: 'g',
  copy_to: 'g',
  move_from: 'g',
  // HSETEX may create and delete a hash at once, which leaves no value to take the class from.
  hset: 'h',
  hdel: 'h',
  // No subscriber receives this class. It invalidates the caches of tracking clients after a change that has
  // no event.
  changed: '-',
};

/**
 * Starts recording the changes that a command makes. Call the returned function with the command's reply to
 * publish its events. Returns undefined if no client needs the events.
 */
export function recordKeyspaceEvents(
  { name }: CommandSpec,
  txn: Txn,
  args: Args,
  nowMs: number,
): ((reply: Reply) => void) | undefined {
  const listChanges = txn.trackChanges();
  if (listChanges === undefined) return undefined;
  const rule = ruleFor(name);
  const measure = rule.measure?.(txn, args);
  return (reply) => {
    const changes = listChanges().map((change) => withoutExpired(txn, change, nowMs));
    const byKey = new Map(changes.map((change) => [toLatin1(change.key), change]));
    const unreported = new Map(byKey);
    const steps: readonly KeyStep[] =
      rule.steps?.(args) ?? changes.map(({ key }) => ({ key, events: rule.events }));
    for (const { key, events, evenUnchanged } of steps) {
      const isChanged = byKey.has(toLatin1(key));
      if (!isChanged && evenUnchanged !== true) continue;
      const { before, after } = byKey.get(toLatin1(key)) ?? unchanged(txn, key);
      const names = events({ view: txn, args, reply, nowMs, before, after, isChanged, measure });
      publish(txn, key, after ?? before, names);
      if (names.length > 0) unreported.delete(toLatin1(key));
      // A key that the command names twice is created or deleted only once.
      if (names.includes('new') || names.includes('del'))
        byKey.set(toLatin1(key), { key, before: after, after });
    }
    for (const { key, before, after } of unreported.values())
      if ((before ?? after) !== undefined) publish(txn, key, after, ['changed']);
    if (name === 'flushdb' || name === 'flushall') txn.publish(ANY_KEY);
  };
}

function unchanged(txn: Txn, key: Buffer): KeyChange {
  const record = txn.get(key);
  const facts = record && { kind: record.kind, expireAtMs: record.expireAtMs };
  return { key, before: facts, after: facts };
}

/**
 * If the key had expired but was still stored, publishes its expiry and returns the change as if the key had
 * not existed.
 */
function withoutExpired(txn: Txn, change: KeyChange, nowMs: number): KeyChange {
  const { key, before } = change;
  if (before === undefined || !hasExpired(before.expireAtMs, nowMs)) return change;
  publish(txn, key, before, before.expiresWithFields ? ['hexpired', 'del'] : ['expired']);
  return { ...change, before: undefined };
}

function publish(txn: Txn, key: Buffer, value: KeySummary | undefined, events: readonly string[]): void {
  const typeClass = (value && CLASSES[value.kind]) ?? MODULE_CLASS;
  for (const event of events) txn.publish({ eventClass: FIXED_CLASSES[event] ?? typeClass, event, key });
}
