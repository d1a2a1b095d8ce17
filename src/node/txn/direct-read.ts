/**
 * Serves a request that changes nothing without grants, if this node leads all its slots
 * (docs/internals/transactions.md). Each unit runs without interruption, so it sees all slots at one instant. The
 * replies are sent once each slot has confirmed, afterward, that this node still leads it. Requests that arrive
 * together share that work, for one time slice. One that would have to wait leaves the others, and starts over alone.
 */
import type { Reply } from '../../resp/reply.js';
import { isLoopBudgetSpent, LOOP_BUDGET_MS, yieldToEventLoop } from '../../runtime/env.js';
import { PageFault } from '../../slot/model/txn.js';
import { isExpectedRange } from '../../slot/requests/range-check.js';
import type { Replicas } from '../replicas/replicas.js';
import type { TableCommand } from '../routing/dist-txn.js';
import type { TopologyView } from '../topology/topology-view.js';
import { Execution, type ExecutionDeps } from './execution.js';
import { confirmLeaders, LocalParticipant } from './local-participant.js';
import {
  AttemptLost,
  Blocked,
  type DeclaredKeys,
  type Participant,
  type Participants,
  Refused,
} from './participant.js';
import { collectKeys, type PendingTxn, ReplyBudget } from './pending-txn.js';

/** A pipeline loads the keys of this many units together. */
const PRELOADED_UNITS = 32;
/** Writes can keep a unit from ever finding all its pages in memory. It then runs under grants. */
const LOADS_PER_UNIT_MAX = 16;

/** The requests that arrive together share their setup and their confirmation, up to this many. */
const BATCH_READS_MAX = 32;

export type ReadResult =
  | { readonly kind: 'done'; readonly replies: readonly Reply[]; readonly spansSlots: boolean }
  | { readonly kind: 'refused'; readonly reason: Refused['reason'] }
  /** `writes` means that a script has tried to change something. */
  | { readonly kind: 'needsGrants' | 'writes' };

interface Read {
  readonly txn: PendingTxn;
  done(result: ReadResult): void;
}

export interface DirectReadsDeps {
  readonly replicas: Replicas;
  executionDeps(): ExecutionDeps;
  topology(): TopologyView;
  fatal(error: unknown): void;
}

const NEEDS_GRANTS = { kind: 'needsGrants' } as const;

export class DirectReads {
  /** The batch that has not started yet. */
  private open: { readonly deps: ExecutionDeps; readonly reads: Read[] } | undefined;

  constructor(private readonly node: DirectReadsDeps) {}

  add(read: Read): void {
    const { anchor, tables } = read.txn;
    // A batch has the scripts of one table, and does not wait for the disk.
    if (tables !== '' || !anchor.state.isFullyCached) return this.start(this.node.executionDeps(), [read]);
    const { open } = this;
    const fits =
      open?.deps.topology === this.node.topology() &&
      open.reads[0]!.txn.anchor.descriptor.tableId === anchor.descriptor.tableId &&
      open.reads.length < BATCH_READS_MAX;
    if (fits) return void open.reads.push(read);
    const batch = { deps: this.node.executionDeps(), reads: [read] };
    this.open = batch;
    queueMicrotask(() => {
      if (this.open === batch) this.open = undefined;
      this.start(batch.deps, batch.reads);
    });
  }

  private start(deps: ExecutionDeps, reads: readonly Read[]): void {
    this.run(deps, reads).catch(this.node.fatal);
  }

  private async run(deps: ExecutionDeps, reads: readonly Read[]): Promise<void> {
    const slots = new ReadableSlots(this.node.replicas, deps.topology);
    const execution = new Execution(deps, slots, 0, true);
    const { journal } = execution;
    const served: [Read, ReadResult][] = [];
    const endMs = deps.env.loopIterationMs() + LOOP_BUDGET_MS;
    try {
      for (const [at, read] of reads.entries()) {
        if (at > 0 && deps.env.loopIterationMs() >= endMs) {
          deps.env.defer(() => this.start(deps, reads.slice(at)));
          break;
        }
        const { position } = journal;
        let result: ReadResult | undefined;
        try {
          result = await runUnits(deps, execution, slots, read.txn, reads.length === 1);
        } catch (error) {
          result = toResult(error);
        }
        if (result?.kind === 'done') served.push([read, result]);
        else {
          journal.rollBack(position);
          if (result === undefined) this.start(deps, [read]);
          else read.done(result);
        }
      }
      const confirmation = served.length > 0 ? slots.confirm() : undefined;
      if (confirmation !== undefined) await confirmation;
      journal.commit();
    } catch (error) {
      for (const item of served) item[1] = toResult(error);
      if (served.length === 0) throw error;
    } finally {
      journal.rollBack();
      slots.release();
    }
    for (const [read, result] of served) read.done(result);
  }
}

/** Returns undefined if the request has to wait for a load or for its turn, but may not. */
async function runUnits(
  deps: ExecutionDeps,
  execution: Execution,
  slots: ReadableSlots,
  txn: PendingTxn,
  mayWait: boolean,
): Promise<ReadResult | undefined> {
  const replies: Reply[] = [];
  const budget = new ReplyBudget();
  // Scripts and functions are looked up in the anchor.
  if (!slots.startRequest(txn.anchor.descriptor.groupId)) return NEEDS_GRANTS;
  for (const [at, unit] of txn.units.entries()) {
    if (at > 0 && budget.isSpent(replies)) break;
    if (at > 0 && isLoopBudgetSpent(deps.env)) {
      if (!mayWait) return undefined;
      await yieldToEventLoop(deps.env);
    }
    const loading =
      mayWait && at % PRELOADED_UNITS === 0 && slots.preload(deps, txn.units.slice(at, at + PRELOADED_UNITS));
    if (loading) await loading;
    const { position } = execution.journal;
    for (let loads = 0, fault = tryUnit(execution, unit, txn, replies); fault !== undefined; loads++) {
      if (fault instanceof Promise) await fault.then(() => Promise.reject(new Blocked()));
      else if (slots.hasMissed && fault.needs[0]!.kind !== 'log') return NEEDS_GRANTS;
      else if (fault.needs[0]!.kind === 'log' || loads === LOADS_PER_UNIT_MAX) throw fault;
      else if (mayWait) await execution.loadFor(fault);
      else return undefined;
      fault = tryUnit(execution, unit, txn, replies);
    }
    if (!budget.dropsLast(replies, unit.length)) continue;
    execution.journal.rollBack(position);
    break;
  }
  return { kind: 'done', replies, spansSlots: slots.spansSlots };
}

function toResult(error: unknown): ReadResult {
  if (error instanceof Refused) return { kind: 'refused', reason: error.reason };
  if (error instanceof PageFault) return error.needs[0]!.kind === 'log' ? { kind: 'writes' } : NEEDS_GRANTS;
  if (error instanceof Blocked || error instanceof AttemptLost) return NEEDS_GRANTS;
  throw error;
}

/** Returns what has interrupted the unit, if anything. After a promise, its replies are of no use. */
function tryUnit(
  execution: Execution,
  unit: readonly TableCommand[],
  txn: PendingTxn,
  replies: Reply[],
): PageFault | Promise<unknown> | undefined {
  execution.nowMs = txn.anchor.clock.coarseNowMs();
  try {
    const result = execution.run(unit, txn, replies);
    return result instanceof Promise ? result : undefined;
  } catch (error) {
    if (error instanceof PageFault) return error;
    throw error;
  }
}

class ReadableSlots implements Participants {
  readonly logsEffects = true;
  readonly stampMs = 0;
  /** True once the current request could not read a slot. */
  hasMissed = false;
  /** True once it has used another slot than its anchor. */
  spansSlots = false;
  private anchorId = 0;
  private readonly used = new Map<number, LocalParticipant>();

  constructor(
    private readonly replicas: Replicas,
    private readonly topology: TopologyView,
  ) {}

  /** Returns false if the anchor cannot be read. */
  startRequest(anchorId: number): boolean {
    this.anchorId = anchorId;
    this.hasMissed = false;
    this.spansSlots = false;
    return this.find(anchorId) !== undefined;
  }

  find(groupId: number): Participant | undefined {
    const participant = this.findReadable(groupId);
    this.hasMissed ||= participant === undefined;
    this.spansSlots ||= groupId !== this.anchorId;
    return participant;
  }

  private findReadable(groupId: number): Participant | undefined {
    const known = this.used.get(groupId);
    const slot = known?.slot ?? this.replicas.get(groupId);
    if (slot === undefined || !slot.isLeaderUpToDate || slot.isClosed) return undefined;
    if (!slot.mayRead() || !slot.admission.hasAppliedVisibleWrites()) return undefined;
    if (known !== undefined) return known.isCurrent ? known : undefined;
    const { ownership } = slot.state;
    if (
      ownership.mergeTarget !== undefined ||
      !isExpectedRange(ownership, this.topology.expectedRange(groupId))
    )
      return undefined;
    return this.used.getOrInsert(groupId, new LocalParticipant(slot, true));
  }

  preload({ stateMachine }: ExecutionDeps, units: PendingTxn['units']): Promise<unknown> | undefined {
    if (units.length === 1) return undefined;
    const { groups } = this.topology.tableById(units[0]![0]!.tableId)!;
    if (
      groups.length <= units.length &&
      groups.every(({ groupId }) => this.replicas.get(groupId)?.state.isFullyCached)
    )
      return undefined;
    const wanted = new Map<number, DeclaredKeys>();
    for (const unit of units)
      if (unit.length === 1 && unit[0]!.argv.length <= PRELOADED_UNITS)
        collectKeys(wanted, unit, this.topology, stateMachine);
    this.release();
    const loads = [...wanted].flatMap(([groupId, keys]) => this.findReadable(groupId)?.preload(keys) ?? []);
    return loads.length === 0 ? undefined : Promise.all(loads);
  }

  async join(): Promise<void> {}

  async require(groupIds: readonly number[]): Promise<void> {
    if (groupIds.some((groupId) => this.find(groupId) === undefined)) throw new Blocked();
  }

  check(): void {}

  confirm(): Promise<void> | undefined {
    return confirmLeaders([...this.used.values()]);
  }

  commit(): never {
    throw new Error('a read cannot commit');
  }

  release(): void {
    for (const participant of this.used.values()) participant.unpin();
  }
}
