/**
 * An explicit-state model of a commit in one round, with locks in the leaders' memory. It is the specification of
 * the protocol (docs/internals/transactions.md).
 *
 * 1. A transaction locks and reads its keys at their leaders. Each grant has an ID, and ends with the leader's term.
 *    A leader may revoke it at any time.
 * 2. Once it has all locks, it has the slots that it only reads confirm their grants with a quorum.
 * 3. It then sends each slot that it writes a *part*, which the leader logs only under the same grant. The
 *    transaction is committed once every part is, and an applied part keeps its key locked until it is resolved.
 * 4. Anyone may ask a slot for its part. If the slot has none, its leader revokes the grant and commits its log
 *    before it says so, which aborts the transaction. That rejection needs no record, because no grant is repeated.
 * 5. A slot remembers a commit until all others have resolved their parts. The next transaction may lock a key as
 *    soon as the leader has the resolution, which an election may lose, because its own part follows the resolution.
 *
 * Each slot has one key, whose value is the list of its writers. Raft is reduced to its guarantees: an election keeps
 * any prefix of the uncommitted entries, and the deposed leader goes on answering from its old state. A request may
 * arrive at any time after it was sent, repeatedly or never. A transaction's node may stop at any time.
 */
import { explore, type Result, type Step } from './explore.js';

/** Each flaw removes one rule from the protocol. */
export const FLAWS = [
  'a part is logged under any grant',
  'reads are confirmed in parallel with the parts',
  'reads are confirmed before all locks are granted',
  'a deposed leader confirms reads',
  'an unresolved part does not lock its key',
  'a rejection leaves the grant',
  'a rejection ignores the uncommitted entries',
  'a deposed leader refuses',
  'a commit is forgotten at once',
  'a commit is forgotten before the other resolutions are committed',
  'the reply precedes a part',
] as const;

export type Flaw = (typeof FLAWS)[number];

export interface Bounds {
  /** For each transaction, what it does in each slot: `w` reads and writes, `r` only reads, and `-` does nothing. */
  readonly txns: readonly string[];
  readonly elections: number;
  /** The grants beyond one for each transaction and slot, which late or repeated requests cause. */
  readonly extraGrants: number;
}

type Entry = readonly [kind: 'part' | 'commit' | 'abort' | 'forget', txn: number];

interface Replica {
  writers: number[];
  /** By transaction. */
  parts: ('none' | 'unresolved' | 'committed')[];
  /** A grant is `current` if it is the one whose reply the transaction has received. */
  lock: { txn: number; isCurrent: boolean } | null;
}

interface Slot extends Replica {
  uncommitted: Entry[];
  deposed: Replica | null;
}

/** All lists but `follows` are by slot. */
interface Txn {
  /** The transactions that had replied when this one started. */
  follows: number[];
  read: (number[] | null)[];
  isConfirmed: boolean[];
  hasAppliedPart: boolean[];
  isRefused: boolean;
  hasReplied: boolean;
}

interface State {
  slots: Slot[];
  txns: Txn[];
  elections: number;
  extraGrants: number;
}

export function check(bounds: Bounds, flaw?: Flaw): Result {
  const bySlot = <Value>(value: Value): Value[] => [...bounds.txns[0]!].map(() => value);
  const parts = bounds.txns.map(() => 'none' as const);
  const model = new CommitModel(bounds, flaw);
  return explore<State>({
    initial: {
      slots: bySlot({ writers: [], parts, lock: null, uncommitted: [], deposed: null }),
      txns: bounds.txns.map(() => ({
        ...{ follows: [], read: bySlot(null), isConfirmed: bySlot(false), hasAppliedPart: bySlot(false) },
        ...{ isRefused: false, hasReplied: false },
      })),
      elections: 0,
      extraGrants: 0,
    },
    steps: (state) => model.steps(state),
    findViolation: (state) => model.findViolation(state),
    outcomesOf: ({ txns }) =>
      txns.flatMap((txn) => (txn.hasReplied ? 'replied' : txn.isRefused ? 'refused' : [])),
  });
}

class CommitModel {
  constructor(
    private readonly bounds: Bounds,
    private readonly flaw: Flaw | undefined,
  ) {}

  *steps(state: State): Iterable<Step<State>> {
    for (const s of state.slots.keys()) {
      yield* this.raftSteps(state, s);
      for (const t of state.txns.keys()) {
        if (this.bounds.txns[t]![s] === '-') continue;
        yield* this.lockSteps(state, s, t);
        yield* this.commitSteps(state, s, t);
        yield* this.recoverySteps(state, s, t);
      }
    }
    for (const [t, txn] of state.txns.entries()) {
      const isLogged =
        this.flaw === 'the reply precedes a part'
          ? txn.hasAppliedPart.includes(true)
          : this.hasAllParts(txn, t);
      if (!txn.hasReplied && isLogged && this.isConfirmed(txn, t))
        yield [`transaction ${t} replies`, ({ txns }) => (txns[t]!.hasReplied = true)];
    }
  }

  private *raftSteps(state: State, s: number): Iterable<Step<State>> {
    if (state.slots[s]!.uncommitted.length > 0)
      yield [`slot ${s} commits ${state.slots[s]!.uncommitted[0]}`, (next) => this.applyFirst(next, s)];
    if (state.elections === this.bounds.elections) return;
    for (let kept = 0; kept <= state.slots[s]!.uncommitted.length; kept++)
      yield [
        `slot ${s} elects a leader that keeps ${kept} entries`,
        (next) => {
          const slot = next.slots[s]!;
          slot.deposed = { writers: [...slot.writers], parts: [...slot.parts], lock: slot.lock };
          for (let applied = 0; applied < kept; applied++) this.applyFirst(next, s);
          Object.assign(slot, { uncommitted: [], lock: null });
          next.elections++;
        },
      ];
  }

  private applyFirst({ slots, txns }: State, s: number): void {
    const entry = slots[s]!.uncommitted.shift()!;
    if (entry[0] === 'part') txns[entry[1]]!.hasAppliedPart[s] = true;
    apply(slots[s]!, entry);
  }

  private *lockSteps(state: State, s: number, t: number): Iterable<Step<State>> {
    const slot = state.slots[s]!;
    if (slot.lock?.txn === t) yield [`slot ${s} revokes its grant`, ({ slots }) => (slots[s]!.lock = null)];
    const isCurrent = state.txns[t]!.read[s] === null;
    if (!isCurrent && state.extraGrants === this.bounds.extraGrants) return;
    const ahead = { ...slot, writers: [...slot.writers], parts: [...slot.parts] };
    for (const entry of slot.uncommitted) apply(ahead, entry);
    for (const [name, replica] of Object.entries({ leader: ahead, 'deposed leader': slot.deposed })) {
      if (replica === null || replica.lock !== null) continue;
      if (replica.parts.includes('unresolved') && this.flaw !== 'an unresolved part does not lock its key')
        continue;
      yield [
        `the ${name} of slot ${s} grants a lock to transaction ${t}`,
        (next) => {
          (replica === ahead ? next.slots[s]! : next.slots[s]!.deposed!).lock = { txn: t, isCurrent };
          const txn = next.txns[t]!;
          if (txn.read.every((read) => read === null))
            txn.follows = [...next.txns.keys()].filter((other) => next.txns[other]!.hasReplied);
          if (isCurrent) txn.read[s] = replica.writers;
          else next.extraGrants++;
        },
      ];
    }
  }

  private *commitSteps({ slots, txns }: State, s: number, t: number): Iterable<Step<State>> {
    const [slot, txn] = [slots[s]!, txns[t]!];
    const holds = (replica: Replica | null): boolean =>
      replica?.lock?.txn === t &&
      (replica.lock.isCurrent || this.flaw === 'a part is logged under any grant');
    if (this.bounds.txns[t]![s] === 'r') {
      const mayAsk =
        this.hasAllLocks(txn, t) || this.flaw === 'reads are confirmed before all locks are granted';
      const isHeld = holds(slot) || (this.flaw === 'a deposed leader confirms reads' && holds(slot.deposed));
      if (mayAsk && isHeld && !txn.isConfirmed[s])
        yield [
          `slot ${s} confirms the read of transaction ${t}`,
          (next) => (next.txns[t]!.isConfirmed[s] = true),
        ];
      return;
    }
    const isParallel = this.flaw === 'reads are confirmed in parallel with the parts';
    if (holds(slot) && (isParallel ? this.hasAllLocks(txn, t) : this.isConfirmed(txn, t)))
      yield [
        `slot ${s} logs the part of transaction ${t}`,
        (next) => {
          next.slots[s]!.uncommitted.push(['part', t]);
          next.slots[s]!.lock = null;
        },
      ];
  }

  /** These steps need nothing but the slots, so they also finish a transaction whose node has stopped. */
  private *recoverySteps({ slots, txns }: State, s: number, t: number): Iterable<Step<State>> {
    if (this.bounds.txns[t]![s] !== 'w') return;
    const [slot, txn] = [slots[s]!, txns[t]!];
    const isWaiting = slot.uncommitted.some((entry) => entry[1] === t);
    const log = (kind: Entry[0]): Step<State> => [
      `slot ${s} logs ${kind} for transaction ${t}`,
      (next) => next.slots[s]!.uncommitted.push([kind, t]),
    ];
    const isUnresolved = slots.some(({ parts }) => parts[t] === 'unresolved');
    if (slot.parts[t] === 'unresolved' && !isWaiting) {
      if (this.hasAllParts(txn, t)) yield log('commit');
      if (txn.isRefused) yield log('abort');
    }
    const isResolvedByLeaders = slots.every(
      ({ parts, uncommitted }) => parts[t] !== 'unresolved' || uncommitted.some((entry) => entry[1] === t),
    );
    const mayForget =
      !isUnresolved ||
      this.flaw === 'a commit is forgotten at once' ||
      (this.flaw === 'a commit is forgotten before the other resolutions are committed' &&
        isResolvedByLeaders);
    if (slot.parts[t] === 'committed' && !isWaiting && mayForget) yield log('forget');
    // A later rejection would find no part to abort.
    if (!isUnresolved || txn.isRefused) return;
    if (this.flaw === 'a deposed leader refuses' && slot.deposed?.parts[t] === 'none')
      yield [
        `the deposed leader of slot ${s} refuses transaction ${t}`,
        (next) => (next.txns[t]!.isRefused = true),
      ];
    if (
      slot.parts[t] === 'none' &&
      (!isWaiting || this.flaw === 'a rejection ignores the uncommitted entries')
    )
      yield [
        `slot ${s} refuses transaction ${t}`,
        (next) => {
          next.txns[t]!.isRefused = true;
          if (slot.lock?.txn === t && this.flaw !== 'a rejection leaves the grant')
            next.slots[s]!.lock = null;
        },
      ];
  }

  findViolation(state: State): string | undefined {
    const { slots, txns } = state;
    for (const [t, txn] of txns.entries()) {
      const isVisible = txn.hasReplied || slots.some(({ writers }) => writers.includes(t));
      if (isVisible && txn.isRefused) return `transaction ${t} has both committed and aborted`;
    }
    const isIdle = (s: number): boolean =>
      slots[s]!.uncommitted.length === 0 &&
      txns.every((_, t) => [...this.recoverySteps(state, s, t)].length === 0);
    if (slots.keys().every(isIdle) && slots.some(({ parts }) => parts.some((part) => part !== 'none')))
      return 'recovery cannot finish a transaction';
    const committed = [...txns.keys()].filter(
      (t) => txns[t]!.hasReplied || (this.bounds.txns[t]!.includes('w') && this.hasAllParts(txns[t]!, t)),
    );
    return this.hasSerialOrder(txns, [], committed) ? undefined : 'the history is not strictly serializable';
  }

  private hasSerialOrder(txns: readonly Txn[], done: readonly number[], rest: readonly number[]): boolean {
    const writersOf = (s: number): string => `${done.filter((t) => this.bounds.txns[t]![s] === 'w')}`;
    const mayBeNext = ({ follows, read }: Txn): boolean =>
      follows.every((t) => done.includes(t)) &&
      read.every((writers, s) => !writers || `${writers}` === writersOf(s));
    return (
      rest.length === 0 ||
      rest.some(
        (t, at) => mayBeNext(txns[t]!) && this.hasSerialOrder(txns, [...done, t], rest.toSpliced(at, 1)),
      )
    );
  }

  private hasAllLocks({ read }: Txn, t: number): boolean {
    return [...this.bounds.txns[t]!].every((use, s) => use === '-' || read[s] !== null);
  }

  private isConfirmed(txn: Txn, t: number): boolean {
    return (
      this.hasAllLocks(txn, t) &&
      [...this.bounds.txns[t]!].every((use, s) => use !== 'r' || txn.isConfirmed[s])
    );
  }

  private hasAllParts({ hasAppliedPart }: Txn, t: number): boolean {
    return [...this.bounds.txns[t]!].every((use, s) => use !== 'w' || hasAppliedPart[s]);
  }
}

function apply({ parts, writers }: Replica, [kind, t]: Entry): void {
  if (kind === 'commit') writers.push(t);
  parts[t] = kind === 'part' ? 'unresolved' : kind === 'commit' ? 'committed' : 'none';
}
