/**
 * Runs the scripts and cross-slot requests that are sent to this node (docs/internals/transactions.md). A request is
 * addressed to a slot that this node leads, its *anchor*. One that only reads is served at once if possible, and any other
 * joins the queue of its anchor's table.
 */

import { PARTS_LEVEL } from '../../cluster/features.js';
import type { TableInfo } from '../../cluster/topology.js';
import { isRead, lookupCommand } from '../../commands/core/command-table.js';
import { keyInOtherDatabase } from '../../commands/keys/databases.js';
import type { Reply } from '../../resp/reply.js';
import { type Env, every, type Timer } from '../../runtime/env.js';
import type { StateMachine } from '../../slot/model/state-machine.js';
import { groupIdOfKey, isByRange } from '../../slot/model/table-layout.js';
import type { Notice } from '../../slot/model/txn.js';
import { ReadOnlyFastPath } from '../../slot/read-only-fast-path.js';
import type { SlotRequest } from '../../slot/requests/request.js';
import { ScanCursors } from '../../slot/state/scan/cursors.js';
import { SlotState } from '../../slot/state/slot-state.js';
import type { NodeSlot } from '../node-slot.js';
import type { PubSub } from '../pubsub/pubsub.js';
import { toTopic } from '../pubsub/topic.js';
import type { DistTxnDriver } from '../replicas/deps.js';
import type { Replicas } from '../replicas/replicas.js';
import { type DistTxn, unitsOf } from '../routing/dist-txn.js';
import type { Payload } from '../routing/payload.js';
import type { RouteOutcome } from '../routing/route.js';
import type { Router } from '../routing/router.js';
import type { CommandCosts } from '../stats/command-costs.js';
import type { TopologyView } from '../topology/topology-view.js';
import { DirectReads, type ReadResult } from './direct-read.js';
import type { ExecutionDeps } from './execution.js';
import { GrantedSlots } from './granted-slots.js';
import { LibraryStates } from './library-states.js';
import { listKeys } from './list-keys.js';
import type { LongScripts } from './long-scripts.js';
import { PartRecovery, SWEEP_INTERVAL_MS } from './part-recovery.js';
import type { Participants } from './participant.js';
import { knowsTables, type PendingTxn } from './pending-txn.js';
import { RetainedRows } from './row-cache.js';
import { SlotAvailability } from './slot-availability.js';
import { checkSpace } from './space-check.js';
import { formatTables } from './txn-id.js';
import type { TxnNode } from './txn-node.js';
import { refuse, TxnQueue, type TxnQueueDeps } from './txn-queue.js';

/** The commit protocol of a mixed cluster (`node/mixed-cluster/two-phase-commit.ts`). */
interface TwoPhaseProtocol extends Pick<DistTxnDriver, 'checkTxnStatus'> {
  start(): void;
  close(): void;
  begin(topology: TopologyView, first: PendingTxn): Participants;
}

export interface TransactionsDeps {
  createTwoPhaseCommit(node: TxnNode): TwoPhaseProtocol;
  readonly env: Env;
  readonly replicas: Replicas;
  readonly stateMachine: StateMachine<Reply>;
  readonly settings: { readonly readBytesMax: number; readonly raft: { readonly proposalBytesMax: number } };
  readonly node: {
    readonly incarnation: string;
    readonly router: Router;
    readonly longScripts: LongScripts;
    readonly accessHistories: { of(tableId: number): SlotState['accesses'] };
    readonly sizeLimits: { isFull(tableId: number): boolean };
    readonly pubsub: Pick<PubSub, 'needsKeyEvents' | 'publishNotices' | 'countReceivers'>;
    readonly view: { readonly costs: Pick<CommandCosts, 'instrument' | 'countCrossSlotReads'> };
    topology(): TopologyView;
    publishedTopology(): TopologyView;
  };
  fatal(reason: unknown): void;
}

export class Transactions implements DistTxnDriver, TxnQueueDeps {
  readonly env: Env;
  readonly replicas: Replicas;
  readonly fetchBytesMax: number;
  readonly proposalBytesMax: number;
  readonly fatal: (reason: unknown) => void;
  readonly libraryStates: LibraryStates;
  readonly retainedRows = new RetainedRows();
  private readonly queues = new Map<number, TxnQueue>();
  private readonly directReads = new DirectReads(this);
  private readonly availability: SlotAvailability;
  private readonly recovery: PartRecovery;
  private readonly twoPhase: TwoPhaseProtocol;
  /** Remembers which commands and scripts turned out to write when they were tried as reads. */
  private readonly readOnlyFastPath = new ReadOnlyFastPath();
  /** The SCAN cursors that span slots. No group has the id 0, so a SCAN outside a transaction starts over at one. */
  private readonly cursors = new ScanCursors(0);
  private readonly emptyStates = new WeakMap<NodeSlot, Map<TableInfo, SlotState>>();
  private instrumented: StateMachine<Reply> | undefined;
  private timer: Timer | undefined;
  private lastTxnNumber = 0;
  private pendingCount = 0;

  constructor(private readonly deps: TransactionsDeps) {
    ({ env: this.env, replicas: this.replicas, fatal: this.fatal } = deps);
    this.fetchBytesMax = deps.settings.readBytesMax;
    this.proposalBytesMax = deps.settings.raft.proposalBytesMax;
    this.libraryStates = new LibraryStates(this.env.memory.libraryState);
    this.availability = new SlotAvailability(this);
    this.recovery = new PartRecovery(this);
    this.twoPhase = deps.createTwoPhaseCommit(this);
  }

  start(): void {
    this.twoPhase.start();
    this.timer = every(this.env, SWEEP_INTERVAL_MS, () => {
      this.recovery.sweep();
      this.retainedRows.sweep();
      for (const { state } of this.replicas.all) state.nameSnapshots.onTimePassed(SWEEP_INTERVAL_MS);
      for (const [tableId, queue] of this.queues) {
        queue.rejectExpired();
        if (queue.isIdle && !this.topology().tableById(tableId)) this.queues.delete(tableId);
      }
    });
  }

  close(): void {
    this.timer?.cancel();
    this.availability.isClosed = true;
    this.twoPhase.close();
  }

  checkTxnStatus(groupId: number, request: SlotRequest<Reply>, txnId: string, expectedTerm: number): void {
    this.twoPhase.checkTxnStatus(groupId, request, txnId, expectedTerm);
  }

  listKeys(groupIds: readonly number[], pattern: Buffer, done: (outcome: RouteOutcome) => void): void {
    listKeys(this, this.availability, groupIds, pattern).then(done).catch(this.fatal);
  }

  execute(
    groupId: number,
    request: SlotRequest<Reply, Payload>,
    distTxn: DistTxn,
    expectedTerm: number,
  ): void {
    const anchor = this.replicas.get(groupId);
    const topology = this.topology();
    const units = unitsOf(distTxn);
    const isLeader = anchor?.isLeader === true && (expectedTerm === 0 || expectedTerm === anchor.raft.term);
    if (!isLeader || !knowsTables(topology, { units }))
      return request.done({ kind: 'rejected', reason: 'notLeader' });
    // The sender has learned of the new level first, and relies on this node to track the keys, which two-phase commit cannot.
    if (distTxn.unitSizes && request.trackingNodeId !== undefined && topology.featureLevel < PARTS_LEVEL)
      return request.done({ kind: 'rejected', reason: 'timeout' });
    if (this.pendingCount >= anchor.settings.outstandingRequestsMax)
      return request.done({ kind: 'rejected', reason: 'busy' });
    this.pendingCount++;
    const txn: PendingTxn = {
      anchor,
      term: anchor.raft.term,
      units,
      watched: distTxn.watched,
      runsAlone: false,
      session: request.session,
      trackingNodeId: request.trackingNodeId,
      readBytesMax: this.fetchBytesMax,
      from: request.from,
      writeId: request.writeId,
      deadlineMs: request.deadlineMs,
      tables: tablesOf(anchor, distTxn, topology),
      complete: (outcome) => {
        this.pendingCount--;
        request.done(outcome);
      },
    };
    const scripts = this.findScriptsToTry(distTxn);
    if (scripts === undefined || this.isKnownToNeedOtherNode(txn, topology)) this.enqueue(txn);
    else this.directReads.add({ txn, done: (result) => this.onRead(txn, scripts, result) });
  }

  /**
   * Returns the names under which `readOnlyFastPath` tracks the commands that may or may not write, such as scripts.
   * Returns undefined if the request should not be tried as a read.
   */
  private findScriptsToTry({ watched, commands }: DistTxn): readonly string[] | undefined {
    if (watched.length > 0) return undefined;
    const names: string[] = [];
    for (const { argv } of commands) {
      const spec = lookupCommand(argv);
      if (spec !== undefined && isRead(spec)) continue;
      const name = this.deps.stateMachine.fastPathKey?.(argv);
      if (name === undefined || !this.readOnlyFastPath.shouldTry(name)) return undefined;
      names.push(name);
    }
    return names;
  }

  /** A direct read that fails is expensive. The check costs something too, so it is made only while the queue is in use. */
  private isKnownToNeedOtherNode({ anchor, units }: PendingTxn, topology: TopologyView): boolean {
    if (this.queues.get(anchor.descriptor.tableId)?.isIdle !== false) return false;
    const isRemote = (tableId: number, key: Buffer): boolean =>
      this.replicas.get(groupIdOfKey(topology.tableById(tableId)!, key))?.isLeader !== true;
    return units.some((unit) =>
      unit.some(({ tableId, argv }) =>
        this.deps.stateMachine.keys(argv).some((key) => isRemote(tableId, key)),
      ),
    );
  }

  private onRead(txn: PendingTxn, scripts: readonly string[], result: ReadResult): void {
    if (result.kind === 'refused') return refuse(txn, result.reason);
    if (result.kind === 'writes') for (const name of scripts) this.readOnlyFastPath.recordWrite(name);
    if (result.kind !== 'done') return this.enqueue(txn);
    for (const name of scripts) this.readOnlyFastPath.recordReadOnly(name);
    if (result.spansSlots) {
      this.replicas.stats.crossSlotTxns++;
      this.deps.node.view.costs.countCrossSlotReads(txn.anchor.descriptor.groupId, result.replies.length);
    }
    txn.complete({ kind: 'done', replies: result.replies });
  }

  private enqueue(txn: PendingTxn): void {
    const { node, stateMachine } = this.deps;
    const checked = checkSpace(
      txn,
      this.topology(),
      stateMachine,
      node.sizeLimits,
      this.replicas.diskPressure,
    );
    if (typeof checked === 'string') return refuse(txn, checked);
    const { tableId, groupId } = txn.anchor.descriptor;
    // In a mixed cluster, a batch has one anchor, so each anchor has its own queue.
    const queueId = this.topology().featureLevel < PARTS_LEVEL ? -groupId : tableId;
    this.queues.getOrInsertComputed(queueId, () => new TxnQueue(this)).add(checked);
  }

  // The dependencies of the queues.

  get router(): Router {
    return this.deps.node.router;
  }

  get longScripts(): LongScripts {
    return this.deps.node.longScripts;
  }

  get needsKeyEvents(): boolean {
    return this.deps.node.pubsub.needsKeyEvents;
  }

  get session(): string {
    return `${this.deps.node.incarnation}:txn`;
  }

  topology(): TopologyView {
    return this.deps.node.topology();
  }

  publishedTopology(): TopologyView {
    return this.deps.node.publishedTopology();
  }

  nextTxnId(): string {
    return `${this.deps.node.incarnation}.${++this.lastTxnNumber}`;
  }

  begin(topology: TopologyView, [first]: readonly PendingTxn[], startedAtMs: number): Participants {
    if (topology.featureLevel < PARTS_LEVEL) return this.twoPhase.begin(topology, first!);
    return new GrantedSlots(this, this.availability, topology, this.nextTxnId() + first!.tables, startedAtMs);
  }

  publish(notices: readonly Notice[], groupId: number): void {
    this.deps.node.pubsub.publishNotices(notices, groupId);
  }

  countReceivers(channel: Buffer, isSharded: boolean): number {
    return this.deps.node.pubsub.countReceivers(toTopic(isSharded ? 'shard' : 'channel', channel));
  }

  executionDeps(): ExecutionDeps {
    const { env, node, stateMachine } = this.deps;
    this.instrumented ??= node.view.costs.instrument(stateMachine);
    return {
      env,
      topology: node.topology(),
      stateMachine: this.instrumented,
      keyspaceEventsEnabled: this.needsKeyEvents,
      node: node.topology().featureLevel >= PARTS_LEVEL ? this : undefined,
      stateOf: this.stateOf,
    };
  }

  private readonly stateOf = (table: TableInfo, slot: NodeSlot): SlotState => {
    const states = this.emptyStates.getOrInsertComputed(slot, () => new Map());
    const isOwnTable = table.tableId === slot.descriptor.tableId;
    if (!states.has(table)) {
      // The entries of earlier topologies are of no further use.
      if (states.size > 16) states.clear();
      const cursors = isOwnTable && table.slots === 1 ? slot.state.order.cursors : this.cursors;
      const options = { isByRange: isByRange(table), cursors, limits: slot.state.options.limits };
      states.set(table, new SlotState(slot.state.engine, () => 0, 0, { keys: 1 }, options));
    }
    const state = states.get(table)!;
    if (isOwnTable) state.internal = slot.state.internal;
    state.accesses = this.deps.node.accessHistories.of(table.tableId);
    return state;
  };
}

function tablesOf(anchor: NodeSlot, { commands, watched }: DistTxn, topology: TopologyView): string {
  const tableIds = new Set([anchor.descriptor.tableId]);
  for (const { tableId, argv } of commands)
    tableIds.add(tableId).add(keyInOtherDatabase(argv)?.tableId ?? tableId);
  for (const { groupId } of watched)
    tableIds.add(topology.locate(groupId)?.table.tableId ?? anchor.descriptor.tableId);
  return formatTables(tableIds);
}
