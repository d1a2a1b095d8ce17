/**
 * Rare code paths that a long batch of seeds must cover. A path that no run reaches is not being tested.
 *
 * Paths are counted from the outside: from a message, a status change, a log line, or a probe around a method
 * (`probes.ts`). To add a path, count it under a name and list that name here.
 */
export const RARE_PATHS = [
  'leader changed while a write was pending',
  'two candidates in one term',
  'vote rejected because of a promise',
  'old entry committed by a newer leader',
  'log conflict truncated',
  'append rejected and backed off',
  'stale leader notified of newer term',
  'load of old entries from the binlog',
  'window full',
  'probe after loss',
  'proposal rejected: uncommitted log full',
  'torn tail truncated at recovery',
  'entry replayed at start',
  'unsynced data lost',
  'crash during checkpoint',
  'page fault in an entry',
  'clock entry logged',
  'read served by lease',
  'lease invalid after a pause',
  'read index round rejected',
  'forwarded read retried',
  'session order held back',
  'read served immediately',
  'transfer completed',
  'transfer aborted',
  'stream full',
  'message lost',
  'message repeated',
  'message out of order',
  'purge with entries copied forward',
  'snapshot begin',
  'snapshot cancel',
  'snapshots installed',
  'crash during snapshot',
  'learner added',
  'learner promoted',
  'joint entered',
  'crash in joint configuration',
  'removed leader transfers leadership',
  'added members elected',
  'read served by a follower',
  'replica digests compared',
  'group quiesced',
  'quiesced leader woken',
  'quiesced follower woken by node failure',
  'quiesced follower received pre-vote',
  'voter suspects its leader',
  'async replica rolled back',
  'early resolution rolled back',
  'checkpoint waited for its commit',
  'acknowledged async writes lost',
  'lost async writes reported',
  'live value found by garbage collection',
  'value log file collected',
] as const;

export type RarePath = (typeof RARE_PATHS)[number];

/** This many seeds of the long form must cover all paths. */
export const SEEDS_FOR_FULL_COVERAGE = 1000;

export function uncoveredPaths(counters: ReadonlyMap<string, number>): readonly string[] {
  return RARE_PATHS.filter((path) => !counters.has(path));
}
