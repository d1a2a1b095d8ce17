/**
 * Sends load commands to the leaders of a table's slots. The commands can be repeated, so they are retried through
 * failovers, splits, merges and moves, even if their outcome is unknown.
 */
import type { LoadResult, SlotSummary } from '../../bulk-load/steps.js';
import { desiredNodeIds } from '../../cluster/group-members.js';
import type { NodeInfo, TableInfo, Topology } from '../../cluster/topology.js';
import type { RestoreApi } from '../../rpc/services/restore-service.js';
import { type Env, pause } from '../../runtime/env.js';
import type { LoadCommand } from '../../slot/model/internal-commands.js';
import { ALL_HASH_SLOTS, ALL_NAMES, type Interval } from '../../slot/model/position.js';
import { encodeInterval } from '../../slot/model/range-records.js';
import {
  expectedRangeOfSlot,
  intervalOf,
  isByRange,
  slotOf,
  slotOfKey,
} from '../../slot/model/table-layout.js';
import type { KeyPiece } from './key-batches.js';

/** Long enough for a machine to restart, because a failed restore starts over. */
const UNAVAILABLE_MS_MAX = 5 * 60_000;
const [RETRY_MS_MIN, RETRY_MS_MAX] = [20, 1000];
const TRANSIENT_CODES = ['UNAVAILABLE', 'DEADLINE_EXCEEDED', 'CANCELLED', 'INTERNAL'];
const BATCH_BYTES_MAX = 256 * 1024;
const PERMANENT_REJECTIONS: Readonly<Record<string, string>> = {
  tooLarge: 'the backup has an element that is larger than proposal-bytes-max; raise that setting',
  replyTooLarge: 'the backup has an element that is larger than client-output-buffer-max; raise that setting',
  diskFull: 'the disks are nearly full; free some space or add nodes',
};

export interface TargetCluster {
  readonly api: RestoreApi;
  readonly env: Env;
  /** Called repeatedly while the restore has been waiting for some time. */
  readonly onWait?: (reason: string) => void;
}

export class Unavailable extends Error {
  readonly code = 'UNAVAILABLE';
}

function isTransient(error: unknown): error is Error {
  return error instanceof Error && 'code' in error && TRANSIENT_CODES.includes(String(error.code));
}

export async function retryTransient<Result>(
  { env, onWait }: TargetCluster,
  attempt: (isRetry: boolean) => Promise<Result>,
): Promise<Result> {
  const deadlineMs = env.monotonicMs() + UNAVAILABLE_MS_MAX;
  for (let pauseMs = RETRY_MS_MIN; ; pauseMs = Math.min(2 * pauseMs, RETRY_MS_MAX)) {
    try {
      return await attempt(pauseMs > RETRY_MS_MIN);
    } catch (error) {
      if (!isTransient(error) || env.monotonicMs() >= deadlineMs) throw error;
      if (pauseMs === RETRY_MS_MAX) onWait?.(error.message);
    }
    await pause(env, pauseMs);
  }
}

export class TargetSlots {
  /** The size of a batch that fits in a log entry on every node that has replied so far. */
  batchBytes = BATCH_BYTES_MAX;
  /** The node that last served each Raft group. */
  private readonly leaders = new Map<number, number>();
  private refreshing: Promise<void> | undefined;

  constructor(
    private readonly cluster: TargetCluster,
    private topology: Topology,
    readonly tableId: number,
    readonly restoreId: number,
  ) {}

  get table(): TableInfo {
    const table = this.topology.tables.find(({ tableId }) => tableId === this.tableId);
    if (table === undefined) throw new Error('the table was dropped');
    return table;
  }

  async inspect(): Promise<readonly SlotSummary[]> {
    return (await this.broadcast('inspect')).map(({ summary }) => summary!);
  }

  /**
   * Runs a step in every slot, in key order. The results cover each key exactly once. If a slot that has run the
   * step is merged with one that has not, the merged slot runs it again.
   */
  async broadcast(step: LoadCommand['step'], values: readonly Buffer[] = []): Promise<readonly LoadResult[]> {
    const all = isByRange(this.table) ? ALL_NAMES : ALL_HASH_SLOTS;
    const done: (Interval & { readonly result: LoadResult })[] = [];
    while (done.at(-1)?.to !== all.to)
      await this.withCurrentTable(async (table) => {
        const position = done.at(-1)?.to ?? all.from;
        const slot = slotOf(table, position);
        const interval = intervalOf(table, slot);
        if (interval.from !== position) done.pop();
        else done.push({ ...interval, result: await this.send(table, slot, { step, keys: [], values }) });
      });
    return done.map(({ result }) => result);
  }

  sendPieces(step: 'put' | 'compare', pieces: readonly KeyPiece[]): Promise<void> {
    return this.withCurrentTable(async (table) => {
      for (const [slot, owned] of Map.groupBy(pieces, ({ key }) => slotOfKey(table, key))) {
        const [keys, values] = [owned.map(({ key }) => key), owned.map(({ piece }) => piece)];
        await this.send(table, slot, { step, keys, values });
      }
    });
  }

  private withCurrentTable(attempt: (table: TableInfo) => Promise<void>): Promise<void> {
    return retryTransient(this.cluster, async (isRetry) => {
      if (isRetry) {
        this.refreshing ??= this.refreshTopology();
        await this.refreshing;
      }
      await attempt(this.table);
    });
  }

  private async refreshTopology(): Promise<void> {
    try {
      const topology = await this.cluster.api.topology();
      if (topology.epoch > this.topology.epoch) this.topology = topology;
    } catch (error) {
      // A new leader can be found without PM.
      if (!isTransient(error)) throw error;
    } finally {
      this.refreshing = undefined;
    }
  }

  private async send(
    table: TableInfo,
    slot: number,
    step: Omit<LoadCommand, 'kind' | 'restoreId'>,
  ): Promise<LoadResult> {
    const { groupId } = table.groups[slot]!;
    const range = expectedRangeOfSlot(table, slot);
    const request = {
      groupId,
      expectedRange: range ? encodeInterval(range) : Buffer.alloc(0),
      restoreId: this.restoreId,
      ...step,
    };
    let reason = 'it has no leader';
    for (const node of this.candidates(table, slot)) {
      const response = await this.cluster.api.load(node, request).catch((error: unknown) => {
        if (!isTransient(error)) throw error;
        reason = error.message;
      });
      if (response === undefined || response.outcome === 'notLeader') continue;
      const { outcome, proposalBytesMax } = response;
      this.leaders.set(groupId, node.nodeId);
      this.batchBytes = Math.min(this.batchBytes, proposalBytesMax / 4);
      const result: LoadResult = outcome === 'done' ? JSON.parse(response.result) : {};
      const failure = result.failure ?? PERMANENT_REJECTIONS[outcome];
      if (failure !== undefined) throw new Error(failure);
      if (outcome === 'done') return result;
      reason = `the outcome of the last request was "${outcome}"`;
      break;
    }
    throw new Unavailable(`slot ${slot} is unavailable: ${reason}`);
  }

  /** Returns all nodes, the likeliest leader first. During a move, the leader need not be a desired member. */
  private candidates(table: TableInfo, slot: number): readonly NodeInfo[] {
    const group = table.groups[slot]!;
    const members = desiredNodeIds(group);
    const rank = ({ nodeId }: NodeInfo): number =>
      nodeId === this.leaders.get(group.groupId) ? 0 : members.includes(nodeId) ? 1 : 2;
    return this.topology.nodes.toSorted((a, b) => rank(a) - rank(b));
  }
}
