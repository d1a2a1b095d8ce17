/**
 * Keeps the access histories of this node's tables, and makes them outlast a failover, a move and a restart.
 *
 * Replicas see writes in the log, and tell each other about reads. A replica that may have missed some asks the
 * others for their whole history. All of this is best effort: a loss only makes keys look colder than they are.
 *
 * A message is `u8 tag | varint tableId`, followed by entries (`AccessHistory.encode`), or by nothing to ask for all
 * of them. The file is `u64 unixMs`, followed by `bytes message | u32 checksum` for each chunk.
 */

import { desiredNodeIds } from '../../cluster/group-members.js';
import { tagOf } from '../../cluster/peer-messages.js';
import { evictionPolicyOf } from '../../cluster/table-limit.js';
import type { GroupInfo, TableInfo } from '../../cluster/topology.js';
import { NO_MEMBER } from '../../raft/message.js';
import type { PeerTransport } from '../../rpc/transport/transport.js';
import { type Env, pause, type Timer } from '../../runtime/env.js';
import type { Job } from '../../runtime/jobs/job.js';
import { RecurringJob } from '../../runtime/jobs/recurring-job.js';
import { Reservation } from '../../runtime/memory/account.js';
import { nodeIdOf } from '../../slot/model/replica-descriptor.js';
import { slotOfKey } from '../../slot/model/table-layout.js';
import { AccessHistory } from '../../slot/state/usage/access-history.js';
import type { Files } from '../../storage/files.js';
import { ByteReader, ByteWriter, FormatError } from '../../util/bytes.js';
import { xxh3 } from '../../util/hashes.js';
import type { NodeSlot } from '../node-slot.js';
import type { Replicas } from '../replicas/replicas.js';
import type { TopologyView } from '../topology/topology-view.js';

export interface AccessHistoriesDeps {
  readonly env: Env;
  readonly files: Files;
  readonly replicas: Pick<Replicas, 'get' | 'all' | 'diskLow'>;
  readonly transport: Pick<PeerTransport, 'send' | 'unsentBytes'>;
  readonly node: { readonly nodeId: number; publishedTopology(): TopologyView };
}

interface TrackedTable {
  readonly tableId: number;
  readonly history: AccessHistory;
  /** The groups of the keys that were read since the last message, by hash. */
  readonly unsent: Map<number, GroupInfo>;
  /** The replica states for which the peers have been asked. */
  stateIds: ReadonlySet<number>;
  readonly peersToAsk: Set<number>;
  readonly waitingPeers: Set<number>;
}

const FILE = 'access-history';
const TAG = tagOf('accesses');
const SEND_INTERVAL_MS = 250;
const SAVE_INTERVAL_MS = 60_000;
const ENTRIES_PER_MESSAGE = 8192;
/** A transfer pauses while the stream, which also carries client requests, has this much queued. */
const UNSENT_BYTES_MAX = 256 * 1024;

export class AccessHistories {
  private readonly tables = new Map<number, TrackedTable>();
  private readonly sender: RecurringJob;
  private readonly saver: RecurringJob;
  private timer: Timer | undefined;
  private savedAtMs: number;
  private isClosed = false;

  constructor(private readonly deps: AccessHistoriesDeps) {
    const spec = { kind: 'access-history' } as const;
    this.sender = new RecurringJob(deps.env, spec, (job) => this.sendHistories(job), this.onFailed);
    this.saver = new RecurringJob(deps.env, spec, (job) => this.save(job), this.onFailed);
    this.savedAtMs = deps.env.monotonicMs();
  }

  of(tableId: number): AccessHistory | undefined {
    return this.tables.get(tableId)?.history;
  }

  start(): Promise<void> {
    return this.load().catch(this.onFailed);
  }

  async close(): Promise<void> {
    this.isClosed = true;
    this.timer?.cancel();
    await Promise.all([this.sender.close(), this.saver.close()]);
    if (this.tables.size > 0) await this.save().catch(this.onFailed);
    for (const { history } of this.tables.values()) history.close();
  }

  topologyChanged(view: TopologyView): void {
    if (this.isClosed) return;
    for (const table of view.topology.tables.filter(isTracked))
      this.track(table.tableId).history.policy = evictionPolicyOf(table);
    if (this.tables.size === 0) return;
    for (const { tableId, history } of this.tables.values()) {
      if (isTracked(view.tableById(tableId))) continue;
      history.close();
      this.tables.delete(tableId);
      this.saver.wake();
    }
    for (const slot of this.deps.replicas.all) this.slotChanged(slot);
    this.timer ??= this.deps.env.after(SEND_INTERVAL_MS, () => this.tick());
  }

  slotChanged(slot: NodeSlot): void {
    const tracked = this.tables.get(slot.descriptor.tableId);
    slot.state.accesses = tracked?.history;
    if (tracked === undefined || tracked.stateIds.has(slot.state.stateId) || slot.isLeader) return;
    // The source of a move may have left the group by the next tick.
    const { leader } = slot.status;
    if (leader !== NO_MEMBER) tracked.peersToAsk.add(nodeIdOf(leader));
  }

  peerUp(peer: number): void {
    for (const { stateIds, peersToAsk } of this.tables.values()) if (stateIds.size > 0) peersToAsk.add(peer);
  }

  onMessage(from: number, message: Buffer): void {
    const input = new ByteReader(message, 1);
    const tracked = this.tables.get(input.varint());
    if (input.remaining > 0) return tracked?.history.merge(input, 0);
    tracked?.waitingPeers.add(from);
    this.sender.wake();
  }

  private track(tableId: number): TrackedTable {
    const tracked: TrackedTable = this.tables.get(tableId) ?? {
      tableId,
      history: new AccessHistory(this.deps.env, (hash, key) => this.onRead(tracked, hash, key)),
      unsent: new Map(),
      stateIds: new Set(),
      peersToAsk: new Set(),
      waitingPeers: new Set(),
    };
    this.tables.set(tableId, tracked);
    return tracked;
  }

  private onRead(tracked: TrackedTable, hash: number, key: Buffer): void {
    if (tracked.unsent.has(hash)) return;
    const table = this.deps.node.publishedTopology().tableById(tracked.tableId);
    if (table !== undefined) tracked.unsent.set(hash, table.groups[slotOfKey(table, key)]!);
    if (tracked.unsent.size >= ENTRIES_PER_MESSAGE) this.sendReads(tracked);
  }

  private tick(): void {
    const { env } = this.deps;
    for (const tracked of this.tables.values()) {
      tracked.history.restored.clear();
      this.sendReads(tracked);
      this.checkReplicas(tracked);
      if (!tracked.history.hasChanged || env.monotonicMs() < this.savedAtMs + SAVE_INTERVAL_MS) continue;
      this.savedAtMs = env.monotonicMs();
      this.saver.wake();
    }
    this.timer = this.tables.size > 0 ? env.after(SEND_INTERVAL_MS, () => this.tick()) : undefined;
  }

  private sendReads({ tableId, history, unsent }: TrackedTable): void {
    const groups = [...new Set(unsent.values())];
    for (const peer of this.peersOf(groups)) {
      const hosted = new Set(groups.filter((group) => desiredNodeIds(group).includes(peer)));
      const hashes = [...unsent.keys()].filter((hash) => hosted.has(unsent.get(hash)!));
      this.send(peer, history.encode(messageFor(tableId), hashes).finish());
    }
    unsent.clear();
  }

  /** A replica has a new state after a restart, and after it has received a snapshot. */
  private checkReplicas(tracked: TrackedTable): void {
    const { tableId, history, peersToAsk } = tracked;
    const groups = this.deps.node.publishedTopology().tableById(tableId)?.groups ?? [];
    const stateIds = new Set<number>();
    let keys = 0;
    for (const group of groups) {
      const slot = this.deps.replicas.get(group.groupId);
      if (slot === undefined) continue;
      this.slotChanged(slot);
      const { state } = slot;
      keys += state.keys;
      stateIds.add(state.stateId);
      if (!tracked.stateIds.has(state.stateId))
        for (const peer of this.peersOf([group])) peersToAsk.add(peer);
    }
    tracked.stateIds = stateIds;
    // The histories of the peers also cover slots that this node does not have.
    history.expectedKeys = keys && (keys * groups.length) / stateIds.size;
    for (const peer of peersToAsk) if (this.send(peer, messageFor(tableId).finish())) peersToAsk.delete(peer);
  }

  private async sendHistories(job: Job): Promise<void> {
    const { env, transport } = this.deps;
    for (const tracked of this.tables.values())
      for (const peer of tracked.waitingPeers) {
        tracked.waitingPeers.delete(peer);
        for (const message of encodeAll(tracked, job)) {
          if (!this.send(peer, message)) break;
          const isBusy = transport.unsentBytes(peer, 'request') > UNSENT_BYTES_MAX;
          await (isBusy ? job.wait(pause(env, SEND_INTERVAL_MS)) : job.yield());
        }
      }
  }

  private peersOf(groups: readonly GroupInfo[]): ReadonlySet<number> {
    return new Set(groups.flatMap(desiredNodeIds).filter((nodeId) => nodeId !== this.deps.node.nodeId));
  }

  private send(peer: number, message: Buffer): boolean {
    return this.deps.transport.send(peer, 'request', message);
  }

  private async save(job?: Job): Promise<void> {
    const { env, files, replicas } = this.deps;
    if (replicas.diskLow) return;
    const out = new ByteWriter().u64(Math.floor(env.wallMs()));
    const memory = new Reservation(env.memory.accessHistory);
    try {
      for (const tracked of this.tables.values()) {
        tracked.history.hasChanged = false;
        for (const message of encodeAll(tracked, job)) {
          memory.resize(out.bytes(message).u32(checksumOf(message)).length);
          await job?.yield();
        }
      }
      await files.writeFileAtomic(FILE, out.finish());
    } finally {
      memory.release();
    }
  }

  private async load(): Promise<void> {
    const bytes = await this.deps.files.readFile(FILE);
    if (bytes === undefined) return;
    const file = new ByteReader(bytes);
    const downtimeMs = Math.max(0, this.deps.env.wallMs() - file.u64());
    while (file.remaining > 0) {
      const message = file.bytes();
      if (file.u32() !== checksumOf(message)) throw new FormatError(`${FILE} has a wrong checksum`);
      const input = new ByteReader(message, 1);
      this.track(input.varint()).history.merge(input, downtimeMs);
    }
  }

  private readonly onFailed = (error: unknown): void =>
    this.deps.env.log.warn('failed to load, save or send the access history; eviction may be less accurate', {
      error: String(error),
    });
}

/** As in Redis, an LFU policy without a limit is enough for `redis-cli --hotkeys`. */
function isTracked(table: TableInfo | undefined): boolean {
  return table?.sizeLimitBytes !== undefined || evictionPolicyOf(table).endsWith('lfu');
}

function messageFor(tableId: number): ByteWriter {
  return new ByteWriter().u8(TAG).varint(tableId);
}

function* encodeAll({ tableId, history }: TrackedTable, job: Job | undefined): Iterable<Buffer> {
  const { hashes } = history;
  for (let at = 0; at < hashes.length; at += ENTRIES_PER_MESSAGE) {
    job?.progress(at, hashes.length);
    yield history.encode(messageFor(tableId), hashes.subarray(at, at + ENTRIES_PER_MESSAGE)).finish();
  }
}

function checksumOf(message: Buffer): number {
  return Number(BigInt.asUintN(32, xxh3(message)));
}
