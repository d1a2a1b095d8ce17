/**
 * Chooses the features, events and settings of one seed. Each seed leaves some out, so that the rest interact
 * more often (swarm testing).
 */
import { type Random, seededRandom } from '../../src/runtime/random.js';

/** The data types, by the prefix of the keys that usually hold them. */
export const TYPE_KEYS = {
  string: /^([a-d]|e:\d)$/,
  hash: /^h:/,
  set: /^s:/,
  'sorted set': /^(z:|y$)/,
  list: /^l:/,
  stream: /^x$/,
  geo: /^g:/,
  hyperloglog: /^p:/,
  json: /^\{?j:/,
  bloom: /^bf:/,
  cuckoo: /^cf:/,
  'count-min': /^cms:/,
  'top-k': /^top:/,
  't-digest': /^td:/,
} as const;

export const FEATURES = [
  'paged values',
  'idle keys',
  'expiry',
  'watch',
  'scripts',
  'undeclared keys',
  'transactions',
  'cross-table transactions',
  'blocking',
  'indexes',
  'size limits',
  'acl',
  'async tables',
  'range tables',
  'databases',
  'follower reads',
] as const;

export const EVENTS = [
  'split',
  'merge',
  'move',
  'transfer',
  'kill',
  'restart',
  'compaction',
  'create table',
  'drop table',
] as const;

export type DataType = keyof typeof TYPE_KEYS;
export type Feature = (typeof FEATURES)[number];
export type EventKind = (typeof EVENTS)[number];

export interface Plan {
  readonly seed: number;
  readonly rounds: number;
  /** One in this many rounds has events. */
  readonly roundsPerEvent: number;
  readonly types: readonly DataType[];
  readonly features: ReadonlySet<Feature>;
  /** These features, if present, are used up to three times as often as usual. */
  readonly emphasized: ReadonlySet<Feature>;
  readonly events: readonly EventKind[];
  readonly hasTinyPool: boolean;
  /** Applies to the limits on log entries, log retention, checkpoints and snapshot chunks. */
  readonly hasTinyLimits: boolean;
  /** Backups are taken during the run, and restored after it (`test/sim/backup/model-check.ts`). */
  readonly hasBackups: boolean;
}

const TYPES = Object.keys(TYPE_KEYS) as DataType[];
const ROUNDS = 30;
const BACKUPS_EVERY = 5;
const BACKUP_EVENTS: readonly EventKind[] = ['split', 'merge', 'kill', 'create table', 'drop table'];

export function planFor(seed: number): Plan {
  const random = seededRandom(seed, 0xa11);
  const hasBackups = seed % BACKUPS_EVERY === 0;
  return {
    seed,
    hasBackups,
    rounds: ROUNDS,
    roundsPerEvent: 3,
    types: subset(random, TYPES, 0.3),
    features: new Set(subset(random, FEATURES, 0.6)),
    events: [...new Set([...subset(random, EVENTS, 0.5), ...(hasBackups ? BACKUP_EVENTS : [])])],
    hasTinyPool: oneIn(random, 2),
    hasTinyLimits: oneIn(random, 2),
    emphasized: new Set(subset(random, FEATURES, 0.4)),
  };
}

/** Returns a plan that leaves nothing out. */
export function fullPlan(seed: number): Plan {
  return { ...planFor(seed), types: TYPES, features: new Set(FEATURES), events: EVENTS };
}

/** Returns the seed's plan, changed so that it uses the named feature often. */
export function focusedPlan(seed: number, name: string): Plan {
  const feature = FEATURES.find((one) => one === name);
  if (feature === undefined)
    throw new Error(`unknown feature ${name}; choose one of: ${FEATURES.join(', ')}`);
  const plan = planFor(seed);
  return {
    ...plan,
    features: new Set(plan.features).add(feature),
    emphasized: new Set(plan.emphasized).add(feature),
  };
}

/** Decides whether to use a feature, at a point where it is usually used once in `odds` times. */
export function uses(
  { features, emphasized }: Plan,
  random: Random,
  feature: Feature,
  odds: number,
): boolean {
  const weight = emphasized.has(feature) ? 3 : 1;
  return features.has(feature) && random.below(odds - 1 + weight) < weight;
}

export function describePlan({ types, features, events }: Plan): string {
  return `types: ${types.join(', ')}; features: ${[...features].join(', ')}; events: ${events.join(', ')}`;
}

/** Never returns an empty subset. */
function subset<T>(random: Random, items: readonly T[], share: number): T[] {
  const chosen = items.filter(() => random.float() < share);
  return chosen.length > 0 ? chosen : subset(random, items, share);
}

export function oneIn(random: Random, count: number): boolean {
  return random.below(count) === 0;
}

export function times<T>(count: number, make: (at: number) => T): T[] {
  return Array.from({ length: count }, (_, at) => make(at));
}
