/**
 * An explicit-state model of exactly-once forwarding (docs/internals/failover.md).
 *
 * Raft is reduced to its guarantees. Each term's leader has a log, a deposed leader keeps appending to its
 * own, and a new leader starts from any prefix of any earlier log that contains the committed entries. One
 * replica stands for all that answer queries: it may lag, restart, install a snapshot, evict replies, and be
 * the leader of any term. A forwarded write arrives at most once, but arbitrarily late, and any reply may be
 * lost.
 */
import { explore, type Step as ModelStep, type Result } from './explore.js';

/** Each flaw removes one rule from the protocol. */
export const FLAWS = [
  'a write is logged in any term',
  'the leader sets no fence',
  'the leader replies before it has applied its log',
  'an election is taken as final',
  'a restart is ignored',
  'an eviction is ignored',
  'the low-water mark passes a write in doubt',
] as const;

export type Flaw = (typeof FLAWS)[number];

export interface Bounds {
  readonly commands: number;
  readonly attempts: number;
  readonly terms: number;
  /** Restarts, snapshots and evictions. */
  readonly losses: number;
}

/** A log entry is a term and the sequence number of a write, or 0 for a leader's first entry. */
type Entry = readonly [term: number, sequence: number];

interface Attempt {
  command: number;
  term: number;
  afterIndex: number;
  lowWater: number;
  hasArrived: boolean;
  state: 'sent' | 'inDoubt' | 'done' | 'notLogged' | 'unknown';
}

interface State {
  /** The leader of term `t` is at `t - 1`. */
  leaders: { log: Entry[]; fence: number; fenceIndex: number }[];
  committed: Entry[];
  /** The attempt with sequence number `s` is at `s - 1`. */
  attempts: Attempt[];
  replica: { start: number; applied: number; retained: number[]; evictedUpTo: number };
  losses: number;
}

type Step = ModelStep<State>;

export function check(bounds: Bounds, flaw?: Flaw): Result {
  return explore<State>({
    initial: {
      leaders: [{ log: [[1, 0]], fence: 0, fenceIndex: 0 }],
      committed: [[1, 0]],
      attempts: [],
      replica: { start: 0, applied: 1, retained: [], evictedUpTo: 0 },
      losses: 0,
    },
    steps: (state) =>
      [senderSteps, raftSteps, replicaSteps].flatMap((steps) => [...steps(state, bounds, flaw)]),
    findViolation,
    outcomesOf: ({ attempts }) => attempts.map(({ state }) => state),
  });
}

function findViolation({ attempts, committed, losses }: State): string | undefined {
  for (const [at, { state }] of attempts.entries()) {
    const isCommitted = committed.some(([, sequence]) => sequence === at + 1);
    if (state === 'notLogged' && isCommitted)
      return `write ${at + 1} was declared not logged, but is committed`;
    if (state === 'done' && !isCommitted) return `write ${at + 1} has a reply, but is not committed`;
    if (state === 'unknown' && losses === 0) return `write ${at + 1} is uncertain, although nothing was lost`;
  }
  const commands = committed.flatMap(([, sequence]) => attempts[sequence - 1]?.command ?? []);
  return new Set(commands).size < commands.length ? 'a command ran twice' : undefined;
}

function* senderSteps(state: State, bounds: Bounds, flaw: Flaw | undefined): Iterable<Step> {
  const { attempts, leaders, committed } = state;
  const sequence = attempts.length + 1;
  const holdsMark = ({ state }: Attempt): boolean =>
    state === 'sent' || (state === 'inDoubt' && flaw !== 'the low-water mark passes a write in doubt');
  const lowWater = attempts.findIndex(holdsMark) + 1 || sequence;
  for (let command = 1; command <= bounds.commands && sequence <= bounds.attempts; command++) {
    const previous = attempts.findLast((attempt) => attempt.command === command);
    if (previous !== undefined && previous.state !== 'notLogged') continue;
    // The sender may know a stale leader, and either the newest committed index of that term or none.
    for (let term = 1; term <= leaders.length; term++)
      for (const afterIndex of new Set([0, committed.findLastIndex((entry) => entry[0] === term) + 1])) {
        const attempt = { command, term, afterIndex, lowWater, hasArrived: false, state: 'sent' } as const;
        yield [
          `send command ${command} as write ${sequence} in term ${term}`,
          (next) => next.attempts.push(attempt),
        ];
      }
    // Commands are interchangeable, so the next one starts only after this one has.
    if (previous === undefined) break;
  }
  for (const [at, attempt] of attempts.entries()) {
    if (attempt.state === 'sent') yield [`doubt write ${at + 1}`, settle(at, 'inDoubt')];
    const isOpen = attempt.state === 'sent' || attempt.state === 'inDoubt';
    if (isOpen && committed.some((entry) => entry[1] === at + 1))
      yield [`the leader replies to write ${at + 1}`, settle(at, 'done')];
  }
}

function* raftSteps(
  { attempts, leaders, committed }: State,
  bounds: Bounds,
  flaw: Flaw | undefined,
): Iterable<Step> {
  for (const [at, attempt] of attempts.entries()) {
    const term = flaw === 'a write is logged in any term' ? leaders.length : attempt.term;
    if (attempt.hasArrived || leaders[term - 1]!.fence > at) continue;
    yield [
      `log write ${at + 1} in term ${term}`,
      (next) => {
        next.attempts[at]!.hasArrived = true;
        next.leaders[term - 1]!.log.push([term, at + 1]);
      },
    ];
  }
  const term = leaders.length;
  const { log } = leaders[term - 1]!;
  const index = log.findIndex((entry, at) => at >= committed.length && entry[0] === term) + 1;
  if (index > 0)
    yield [`commit up to ${index}`, (next) => Object.assign(next, { committed: log.slice(0, index) })];
  for (const [at, earlier] of term < bounds.terms ? leaders.entries() : []) {
    if (String(earlier.log.slice(0, committed.length)) !== String(committed)) continue;
    for (let length = committed.length; length <= earlier.log.length; length++) {
      const leader = {
        log: [...earlier.log.slice(0, length), [term + 1, 0] as const],
        fence: 0,
        fenceIndex: 0,
      };
      yield [
        `elect term ${term + 1} with ${length} entries of leader ${at + 1}`,
        (next) => next.leaders.push(leader),
      ];
    }
  }
}

function* replicaSteps(state: State, bounds: Bounds, flaw: Flaw | undefined): Iterable<Step> {
  const { attempts, committed, replica } = state;
  if (replica.applied < committed.length) yield [`apply entry ${replica.applied + 1}`, applyNext];
  if (state.losses < bounds.losses) {
    if (replica.retained.length > 0) yield ['evict a reply', evict];
    for (let index = 1; index <= committed.length; index++) {
      const restarted = { start: index, applied: index, retained: [], evictedUpTo: 0 };
      yield [
        `start over at ${index}`,
        (next) => Object.assign(next, { replica: restarted, losses: next.losses + 1 }),
      ];
    }
  }
  for (const [at, { term, state: attemptState }] of attempts.entries()) {
    if (attemptState !== 'inDoubt') continue;
    if (state.leaders[term - 1]!.fence <= at) yield [`fence write ${at + 1}`, fence(at, flaw)];
    const verdict = answer(state, at + 1, flaw);
    if (verdict !== undefined) yield [`answer ${verdict} for write ${at + 1}`, settle(at, verdict)];
  }
}

/** Returns the replica's answer to a query, or undefined if it cannot tell yet. */
function answer(state: State, sequence: number, flaw: Flaw | undefined): Attempt['state'] | undefined {
  const { leaders, committed, replica } = state;
  const { term, afterIndex } = state.attempts[sequence - 1]!;
  if (replica.retained.includes(sequence)) return 'done';
  const termAt = (index: number): number => committed[index - 1]?.[0] ?? 0;
  const knownTerm = flaw === 'an election is taken as final' ? leaders.length : termAt(replica.applied);
  const { fence, fenceIndex } = leaders[term - 1]!;
  const isFenced = flaw === 'the leader sets no fence' ? fenceIndex > 0 : fence >= sequence;
  if (knownTerm <= term && !(isFenced && replica.applied >= fenceIndex)) return undefined;
  const hasAllEntries =
    termAt(replica.start) < term || replica.start <= afterIndex || flaw === 'a restart is ignored';
  const hasAllReplies = sequence > replica.evictedUpTo || flaw === 'an eviction is ignored';
  return hasAllEntries && hasAllReplies ? 'notLogged' : 'unknown';
}

function settle(at: number, state: Attempt['state']): Step[1] {
  return (next) => Object.assign(next.attempts[at]!, { state });
}

function fence(at: number, flaw: Flaw | undefined): Step[1] {
  return ({ attempts, leaders }) => {
    const leader = leaders[attempts[at]!.term - 1]!;
    if (flaw !== 'the leader sets no fence') leader.fence = at + 1;
    if (flaw !== 'the leader replies before it has applied its log') leader.fenceIndex = leader.log.length;
  };
}

function applyNext({ attempts, committed, replica }: State): void {
  const [, sequence] = committed[replica.applied++]!;
  if (sequence === 0) return;
  const { lowWater } = attempts[sequence - 1]!;
  replica.retained = [...replica.retained.filter((other) => other >= lowWater), sequence];
}

function evict(state: State): void {
  state.losses++;
  state.replica.evictedUpTo = Math.max(state.replica.evictedUpTo, state.replica.retained.shift()!);
}
