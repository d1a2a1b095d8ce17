/**
 * Test harness for one Raft group in a single process. Each member runs the production `Slot`,
 * `RaftScheduler`, `Checkpointer` and Raft code on virtual time. The test controls binlog syncs and message
 * delivery.
 */

import assert from 'node:assert/strict';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { Snapshots } from '../../src/node/replicas/snapshots.js';
import type { Message } from '../../src/raft/message.js';
import type { StreamKind } from '../../src/rpc/transport/transport.js';
import { Checkpointer } from '../../src/slot/checkpoint/checkpointer.js';
import { RangeMappedEngine } from '../../src/slot/engine/range-mapped-engine.js';
import type { InternalCommand } from '../../src/slot/model/internal-commands.js';
import { internalBatch } from '../../src/slot/model/request-body.js';
import { RaftScheduler } from '../../src/slot/raft-scheduler.js';
import type { Outcome, SlotRequest } from '../../src/slot/requests/request.js';
import { Slot, type SlotSettings } from '../../src/slot/slot.js';
import type { SlotPubSub, SlotStorage } from '../../src/slot/slot-deps.js';
import type { SlotSnapshots } from '../../src/slot/snapshot/install.js';
import type { SnapshotSettings } from '../../src/slot/snapshot/sender.js';
import { emptyPoolStats } from '../../src/slot/state/pool/pool-stats.js';
import { SharedPool } from '../../src/slot/state/pool/shared-pool.js';
import { SlotState } from '../../src/slot/state/slot-state.js';
import type { Binlog, BinlogEntry, BinlogRecord, UnsyncedAppend } from '../../src/storage/binlog/binlog.js';
import { DISK_OK } from '../../src/storage/disk-space.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import { VirtualClock } from '../pm/virtual-env.js';
import { CHECKPOINT } from './state-harness.js';
import { argv, tinyMachine } from './tiny-machine.js';

const RAFT: SlotSettings['raft'] = {
  electionTimeoutMs: 1000,
  heartbeatMs: 100,
  leaseMs: 300,
  leaseMarginMs: 50,
  appendBytesMax: 65_536,
  inflightBytesMax: 1 << 20,
  proposalBytesMax: 2000,
  uncommittedBytesMax: 1 << 20,
  memoryBytesMax: 1 << 20,
  reads: 'lease',
  commitNoticeMs: 0,
  sendEveryMs: 0,
  spareSendMs: 0,
  quiesceAfterMs: Number.POSITIVE_INFINITY,
};

export const SETTINGS: SlotSettings = {
  raft: RAFT,
  entryBytesTarget: 1000,
  outstandingRequestsMax: 100,
  requestTimeoutMs: 1000,
  readRoundsMax: 4,
  logTailBytes: 1 << 20,
  poolBytes: 1 << 20,
  retainedReplyBytes: 1 << 20,
  readBytesMax: 1 << 20,
  campaignStaggerMs: 20,
};

export const SNAPSHOT: SnapshotSettings = {
  chunkBytes: 100,
  windowChunks: 3,
  bytesPerSecond: 1 << 20,
  silenceMs: 1000,
  retryMs: 50,
  logBytesMax: 1 << 20,
  outgoingMax: 2,
  incomingMax: 2,
};

/** Returns snapshot callbacks for a slot whose followers never need a snapshot. */
export function noSnapshots<R>(): SlotSnapshots<R> {
  return {
    onSnapshotNeeded: () => assert.fail('unexpected snapshot request'),
    retentionNeed: () => ({ after: Number.POSITIVE_INFINITY, bytesMax: 0 }),
    onInstalled: () => assert.fail('unexpected snapshot installation'),
  };
}

/**
 * A fake binlog that records its calls in order. Batches become durable on `flush`, or immediately if
 * `autoFlush` is set.
 */
export class ManualBinlog implements Binlog {
  autoFlush = true;
  readonly sizeBytes = 0;
  readonly stats = { batches: 0, records: 0, entries: 0, bytes: 0 };
  readonly diskState = DISK_OK;
  readonly sampleAfterMs = 1000;
  readonly lastReplicaId = 0;
  readonly batches: (readonly BinlogRecord[])[] = [];
  released = 0;
  private readonly entries = new Map<number, BinlogEntry>();
  private waiting: {
    records: readonly BinlogRecord[];
    resolve: () => void;
    reject: (reason: Error) => void;
  }[] = [];
  /** Batches from `appendUnsynced`, which become durable on the next flush. */
  private readonly unsynced: (() => void)[] = [];

  constructor(private readonly event: (what: string) => void) {}

  append(records: readonly BinlogRecord[]): Promise<void> {
    this.batches.push(records);
    this.event(`append ${records.map(({ kind }) => kind).join('+')}`);
    const done = new Promise<void>((resolve, reject) => {
      this.waiting.push({ records, resolve, reject });
    });
    if (this.autoFlush) this.flush();
    return done;
  }

  appendUnsynced(records: readonly BinlogRecord[]): UnsyncedAppend {
    this.batches.push(records);
    this.event(`write ${records.map(({ kind }) => kind).join('+')}`);
    for (const record of records) if (record.kind === 'entries') this.store(record.entries);
    const durable = new Promise<void>((resolve) => this.unsynced.push(resolve));
    return { written: Promise.resolve(), durable };
  }

  readonly oldestSegment = 0;
  readonly extentOf = () => undefined;
  readonly readFrames = () => Promise.reject(new Error('this binlog has no segments'));

  async rotate(): Promise<void> {}

  async sync(): Promise<void> {
    if (this.autoFlush) this.flush();
  }

  /** Makes all pending batches durable. */
  flush(): void {
    for (const resolve of this.unsynced.splice(0)) {
      this.event('durable');
      resolve();
    }
    for (const { records, resolve } of this.waiting.splice(0)) {
      for (const record of records) {
        if (record.kind === 'entries') this.store(record.entries);
        if (record.kind === 'snapshot') this.startAfter(record.index, record.term);
      }
      this.event('durable');
      resolve();
    }
  }

  fail(): void {
    for (const { reject } of this.waiting.splice(0)) reject(new Error('EIO'));
  }

  async read(_replicaId: number, from: number): Promise<readonly BinlogEntry[]> {
    const found: BinlogEntry[] = [];
    for (let index = from; this.entries.has(index); index++) found.push(this.entries.get(index)!);
    return found;
  }

  release(_replicaId: number, index: number): void {
    this.released = index;
  }

  async sampleDiskState(): Promise<typeof DISK_OK> {
    return DISK_OK;
  }

  async purge(): Promise<void> {}

  stopWaiting(): void {}

  async close(): Promise<void> {}

  private startAfter(index: number, term: number): void {
    const continues = this.entries.get(index)?.term === term;
    for (const at of [...this.entries.keys()]) if (!continues || at <= index) this.entries.delete(at);
  }

  private store(entries: readonly BinlogEntry[]): void {
    for (const entry of entries) this.entries.set(entry.index, entry);
    for (let index = entries.at(-1)!.index + 1; this.entries.delete(index); index++);
  }
}

export interface Member {
  readonly id: number;
  readonly slot: Slot<string>;
  readonly scheduler: RaftScheduler<string>;
  readonly binlog: ManualBinlog;
  readonly checkpointer: Checkpointer;
  readonly engine: RangeMappedEngine;
  readonly snapshots: Snapshots<string>;
  /** The member's actions in order: appends, syncs, sent messages and applied entries. */
  readonly events: string[];
  readonly fatal: string[];
  /** Simulated disk and checkpointer pressure, as the slot sees it. */
  readonly gauges: {
    diskLow: boolean;
    applyHeld: boolean;
    isNearlyFull?: boolean;
    isUncommittedFull: boolean;
    writePressure: () => number;
  };
}

export class GroupHarness {
  readonly clock = new VirtualClock();
  readonly members: Member[];
  /** The `from>to` pairs whose messages are dropped. */
  readonly blockedLinks = new Set<string>();
  readonly replies: string[] = [];
  keyspaceEventsEnabled = false;
  /** Returns true to drop a snapshot message or acknowledgment. */
  dropsSnapshotMessage: (from: number, to: number, stream: StreamKind, message: Buffer) => boolean = () =>
    false;

  constructor(
    size: number,
    private readonly settings: SlotSettings = SETTINGS,
    private readonly snapshot: SnapshotSettings = SNAPSHOT,
    private readonly isAsync = false,
    private readonly machine = tinyMachine,
  ) {
    const ids = Array.from({ length: size }, (_, i) => i + 1);
    this.members = ids.map((id) => this.createMember(id, ids));
    for (const { scheduler } of this.members) scheduler.start();
  }

  get leader(): Member {
    const leaders = this.members.filter(({ slot }) => slot.isLeader);
    leaders.sort((a, b) => b.slot.status.term - a.slot.status.term);
    assert.ok(leaders[0] !== undefined, 'no leader');
    return leaders[0];
  }

  /** Adds an empty replica that has no log and no configuration yet. */
  join(): Member {
    const createMember = this.createMember(this.members.length + 1, []);
    this.members.push(createMember);
    createMember.scheduler.start();
    return createMember;
  }

  get followers(): readonly Member[] {
    return this.members.filter((createMember) => createMember !== this.leader);
  }

  async elect(): Promise<Member> {
    for (let waited = 0; waited < 20_000 && !this.members.some(({ slot }) => slot.isLeader); waited += 100) {
      await this.clock.pass(100);
    }
    await this.clock.pass(100);
    return this.leader;
  }

  /** Runs all work that is due, without advancing the clock. */
  async settle(): Promise<void> {
    for (let round = 0; round < 5; round++) await this.clock.pass(0);
  }

  isolate(createMember: Member): void {
    for (const { id } of this.members) {
      this.blockedLinks.add(`${id}>${createMember.id}`);
      this.blockedLinks.add(`${createMember.id}>${id}`);
    }
  }

  heal(): void {
    this.blockedLinks.clear();
  }

  /** Sends a command to a member. The result is appended to `replies` as `command -> outcome`. */
  submit(
    createMember: Member,
    kind: 'read' | 'write',
    command: string | InternalCommand,
    options: {
      session?: string;
      timeoutMs?: number;
      term?: number;
      followerRead?: boolean;
      trackingNode?: number;
    } = {},
  ): void {
    const {
      session = 's',
      timeoutMs = 5000,
      term = 0,
      followerRead: allowFollowerRead = false,
      trackingNode: trackingNodeId,
    } = options;
    const isText = typeof command === 'string';
    const name = isText
      ? abbreviate(command)
      : `step ${command.kind}${'txnId' in command ? ` ${command.txnId}` : ''}`;
    const request: SlotRequest<string> = {
      session,
      kind,
      allowFollowerRead,
      trackingNodeId,
      body: isText ? { kind: 'pipelined', commands: [argv(command)] } : internalBatch(command),
      deadlineMs: this.nowMs + timeoutMs,
      done: (outcome) => void this.replies.push(`${name} -> ${formatOutcome(outcome)}`),
    };
    createMember.slot.execute(request, term);
  }

  private readonly clockEnv = this.clock.env(0).env;

  get nowMs(): number {
    return this.clockEnv.monotonicMs();
  }

  private createMember(id: number, ids: readonly number[]): Member {
    const { settings } = this;
    const { env } = this.clock.env(id);
    const events: string[] = [];
    const fatal: string[] = [];
    const gauges: Member['gauges'] = {
      diskLow: false,
      applyHeld: false,
      isUncommittedFull: false,
      writePressure: () => 0,
    };
    const event = (what: string): void => void events.push(what);
    const binlog = new ManualBinlog(event);
    const engine = new RangeMappedEngine(new MemoryEngine());
    const stop = (reason: unknown): void => void fatal.push(String(reason));
    const scheduler = new RaftScheduler<string>(env, binlog, 10, stop, () => {});
    const checkpointer = new Checkpointer(env, engine, CHECKPOINT, 0, stop);
    const { newStateId } = checkpointer;
    const state = new SlotState(engine, newStateId, newStateId(), undefined);
    const { isAsync } = this;
    const descriptor = { groupId: 1, tableId: 0, slot: 0, memberId: id, voters: ids, isAsync };
    const snapshots: Snapshots<string> = new Snapshots<string>({
      env,
      engine,
      checkpointer,
      settings: this.snapshot,
      getSlot: () => slot,
      send: (to, stream, bytes) => this.sendSnapshot(id, to, stream, bytes),
      isReachable: (to) => !this.blockedLinks.has(`${id}>${to}`),
      hasPendingSplit: () => false,
      diskLow: () => gauges.diskLow,
      onInstalled: () => event(`snapshot at ${slot.appliedPosition.index}`),
      fatal: stop,
    });
    const slot: Slot<string> = new Slot<string>(id, descriptor, state, undefined, undefined, {
      env,
      stateMachine: this.machine,
      settings,
      shared: {
        slotCount: 1,
        pool: new SharedPool(settings, env.memory),
        isActiveExpiryEnabled: true,
        stats: emptyPoolStats(),
      },
      scheduler,
      disks: { binlog, engine, ...withGauges(checkpointer, gauges) },
      peers: {
        send: (_slot, message) => this.send(id, message, event),
        isDown: () => false,
        announceStall: (timeoutMs) => event(`busy for ${timeoutMs}`),
        featureLevel: () => FEATURE_LEVEL,
        snapshots,
      },
      pubsub: this.createPubSub(event),
      onEvent: (_slot, one) => {
        if (one.kind === 'entryApplied') event(`applied ${one.entry.index}`);
        if (one.kind === 'writesLost')
          event(`cut ${one.count.writes} ${one.count.keys} ${one.count.uncertainWrites}`);
        if (one.kind === 'rolledBack') event(`back to ${slot.appliedPosition.index}`);
        if (one.kind === 'failed') stop(one.error);
      },
    });
    checkpointer.add(slot);
    scheduler.add(slot);
    return { id, slot, scheduler, binlog, checkpointer, engine, snapshots, events, fatal, gauges };
  }

  private createPubSub(event: (what: string) => void): SlotPubSub {
    return {
      publish: (_groupId, notices) => {
        for (const one of notices)
          event(
            'event' in one
              ? `${one.event} ${one.key}${one.writer ? `, by ${one.writer}` : ''}`
              : `said ${one.channel} ${one.payload}`,
          );
      },
      keyspaceEventsEnabled: () => this.keyspaceEventsEnabled,
      invalidate: (stale) => {
        for (const { nodeId, names, writer } of stale)
          event(`stale at ${nodeId}: ${names?.join(' ') ?? 'all'}${writer && `, by ${writer}`}`);
      },
      wakeClient: () => true,
      wakeAllClients: () => {},
    };
  }

  private sendSnapshot(from: number, to: number, stream: StreamKind, bytes: Buffer): boolean {
    const message = Buffer.from(bytes);
    this.clockEnv.after(1, () => {
      if (this.blockedLinks.has(`${from}>${to}`) || this.dropsSnapshotMessage(from, to, stream, message))
        return;
      const { snapshots } = this.members[to - 1]!;
      if (stream === 'snapshot') snapshots.onMessage(from, message);
      else snapshots.onAck(message);
    });
    return true;
  }

  private send(from: number, message: Message, event: (what: string) => void): void {
    event(`send ${message.kind}`);
    this.clockEnv.after(1, () => {
      if (!this.blockedLinks.has(`${from}>${message.to}`))
        this.members[message.to - 1]!.slot.receive(message);
    });
  }
}

/** Wraps the checkpointer and the disk pressure so that they report the state of the gauges. */
function withGauges(
  checkpointer: Checkpointer,
  gauges: Member['gauges'],
): Pick<SlotStorage<unknown>, 'checkpointer' | 'pressure'> {
  return {
    checkpointer: {
      runRound: async () => {},
      isAboutToFreeze: (slot) => checkpointer.isAboutToFreeze(slot),
      writePressure: () => gauges.writePressure(),
      isNearlyFull: () => gauges.isNearlyFull === true,
      shouldStallWrites: () => gauges.applyHeld,
      get isUncommittedFull() {
        return gauges.isUncommittedFull;
      },
      exclusive: (work) => checkpointer.exclusive(work),
    },
    pressure: { rejects: () => gauges.diskLow },
  };
}

export function formatOutcome(outcome: Outcome<string>): string {
  if (outcome.kind === 'done') return outcome.replies.join();
  return outcome.kind === 'rejected' ? outcome.reason : 'unknown';
}

function abbreviate(line: string): string {
  return line.length < 40 ? line : `${line.slice(0, 12)}...`;
}
