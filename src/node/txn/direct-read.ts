/**
 * Serves a request that changes nothing without grants, if this node leads all its slots
 * (docs/internals/transactions.md). Each unit runs without interruption, so it sees all slots at one instant. The
 * replies are sent once each slot has confirmed, afterward, that this node still leads it.
 */
import type { Reply } from '../../resp/reply.js';
import { isLoopBudgetSpent, yieldToEventLoop } from '../../runtime/env.js';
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

export type ReadResult =
  | { readonly kind: 'done'; readonly replies: readonly Reply[]; readonly slotCount: number }
  | { readonly kind: 'refused'; readonly reason: Refused['reason'] }
  /** `writes` means that a script has tried to change something. */
  | { readonly kind: 'needsGrants' | 'writes' };

export async function readDirectly(
  deps: ExecutionDeps,
  replicas: Replicas,
  txn: PendingTxn,
): Promise<ReadResult> {
  const slots = new ReadableSlots(replicas, deps.topology);
  const execution = new Execution(deps, slots, 0, true);
  const replies: Reply[] = [];
  const budget = new ReplyBudget();
  try {
    // Scripts and functions are looked up in the anchor.
    if (slots.find(txn.anchor.descriptor.groupId) === undefined) return { kind: 'needsGrants' };
    for (const [at, unit] of txn.units.entries()) {
      if (at > 0 && budget.isSpent(replies)) break;
      if (at > 0 && isLoopBudgetSpent(deps.env)) await yieldToEventLoop(deps.env);
      const loading =
        at % PRELOADED_UNITS === 0 && slots.preload(deps, txn.units.slice(at, at + PRELOADED_UNITS));
      if (loading) await loading;
      const { position } = execution.journal;
      for (let loads = 0, fault = tryUnit(execution, unit, txn, replies); fault !== undefined; loads++) {
        if (fault instanceof Promise) await fault.then(() => Promise.reject(new Blocked()));
        else if (slots.hasMissed && fault.needs[0]!.kind !== 'log') return { kind: 'needsGrants' };
        else if (fault.needs[0]!.kind === 'log' || loads === LOADS_PER_UNIT_MAX) throw fault;
        else await execution.loadFor(fault);
        fault = tryUnit(execution, unit, txn, replies);
      }
      if (!budget.dropsLast(replies, unit.length)) continue;
      execution.journal.rollBack(position);
      break;
    }
    const confirmation = slots.confirm();
    if (confirmation !== undefined) await confirmation;
    execution.journal.commit();
    return { kind: 'done', replies, slotCount: slots.count };
  } catch (error) {
    if (error instanceof Refused) return { kind: 'refused', reason: error.reason };
    if (error instanceof PageFault)
      return { kind: error.needs[0]!.kind === 'log' ? 'writes' : 'needsGrants' };
    if (error instanceof Blocked || error instanceof AttemptLost) return { kind: 'needsGrants' };
    throw error;
  } finally {
    execution.journal.rollBack();
    slots.release();
  }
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
  /** True once a slot could not be read. */
  hasMissed = false;
  private readonly used = new Map<number, LocalParticipant>();

  constructor(
    private readonly replicas: Replicas,
    private readonly topology: TopologyView,
  ) {}

  get count(): number {
    return this.used.size;
  }

  find(groupId: number): Participant | undefined {
    const participant = this.findReadable(groupId);
    this.hasMissed ||= participant === undefined;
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
