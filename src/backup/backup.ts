/**
 * One run of a backup: it saves what the store doesn't have yet, and a manifest that names everything.
 *
 * For a slot that is new to the store it reads the state, and the log from there on; for the others only the new entries of the log. When a node has
 * freed a part of the log meanwhile, or the log has grown larger than the state, the slot begins anew with a state.
 *
 * **One cut through all slots.** After all states are there, each log is read to its end: what is restored later ends there. Then each is
 * read to its end once more. What a unit over several slots did in one of them by the first end, it had decided in its home before, so the
 * second reading has that (consistent-cut.ts).
 */

import { userTables } from '../cluster/manager-table.js';
import type { GroupInfo, Topology } from '../cluster/topology.js';
import { NotReadable } from '../rpc/services/backup-service.js';
import { type Env, pause } from '../runtime/env.js';
import { maxOf, minOf } from '../util/lists.js';
import type { ClusterSource } from './cluster-source.js';
import {
  type KeptLog,
  type KeptSlot,
  type KeptState,
  type Manifest,
  metaOf,
  type Note,
  newestManifest,
  type Piece,
  trimmed,
  writeManifest,
} from './manifest.js';
import { PackWriter, removeAbandoned } from './packs.js';
import type { BackupStore } from './store.js';

export interface BackupRequest {
  readonly source: ClusterSource;
  readonly store: BackupStore;
  readonly env: Env;
  /** Names of tables; empty: all. */
  readonly tables: readonly string[];
  /** Reads every slot's state anew. */
  readonly isFull: boolean;
  readonly progress: (done: BackupProgress) => void;
  readonly note: Note;
}

export interface BackupProgress {
  readonly slots: number;
  readonly slotsDone: number;
  readonly bytes: number;
}

export interface BackupResult extends BackupProgress {
  /** The backup has everything that was acknowledged before this time. */
  readonly throughMs: number;
}

const SLOTS_AT_ONCE = 4;
/** A log that is this many times larger than its state takes longer to restore than a new state takes to read. */
const LOG_TO_STATE_MAX = 2;
const LOG_BYTES_MIN = 64 * 1024 * 1024;
/** Pieces of a slot's log. Every manifest names each of them until the next state. */
const LOGS_MAX = 1000;

const FOLLOW_MS = 2000;
const NO_STATE: KeptState = { usableFromMs: 0, settledIndex: 0, meta: '', rows: [] };

interface ReadLog {
  readonly slot: KeptSlot;
  readonly throughMs: number;
  readonly nowMs: number;
}

const ATTEMPTS_MAX = 5;
/** How long the run waits for slots that are being split or merged. */
const REST_MS_MAX = 60_000;

export function backUp(request: BackupRequest): Promise<BackupResult> {
  return new BackupRun(request).run();
}

class BackupRun {
  /** Writes the packs of the present attempt. */
  private packs: PackWriter;
  private slots = 0;
  private slotsDone = 0;

  constructor(private readonly request: BackupRequest) {
    this.packs = new PackWriter(request.store, request.env);
  }

  /** Begins anew when slots were split or merged meanwhile: their logs can only be restored together. */
  async run(): Promise<BackupResult> {
    const { env, store } = this.request;
    await removeAbandoned(store, env.wallMs());
    for (let attempt = 1; ; attempt++) {
      const topology = await this.topologyAtRest();
      this.packs = new PackWriter(store, env);
      const result = await this.runOnce(topology).catch(async (why: unknown) => {
        // A later run finds by its mark what can't be removed now.
        await this.packs.discard().catch(() => {});
        throw why;
      });
      if (result !== undefined) return result;
      await this.packs.discard();
      if (attempt === ATTEMPTS_MAX)
        throw new Error('the slots of a table are being split or merged all the time');
    }
  }

  private async topologyAtRest(): Promise<Topology> {
    const { env, source, tables } = this.request;
    const untilMs = env.monotonicMs() + REST_MS_MAX;
    for (;;) {
      const topology = only(await source.topology(), tables);
      if (!isChanging(topology)) return topology;
      if (env.monotonicMs() >= untilMs)
        throw new Error('slots are being split or merged: talus operation list shows how far that is');
      await pause(env, FOLLOW_MS);
    }
  }

  private async runOnce(topology: Topology): Promise<BackupResult | undefined> {
    const { source, store, tables, note } = this.request;
    this.slotsDone = 0;
    const before = await newestManifest(store, note);
    if (before !== undefined && before.topology.clusterId !== topology.clusterId)
      throw new Error(`there are backups of another cluster already, ${before.topology.clusterId}`);
    const isSame = before !== undefined && slotsOf(before.topology) === slotsOf(topology);
    const known = new Map(isSame ? before.slots.map((slot) => [slot.groupId, slot]) : []);
    const groups = topology.tables.flatMap((table) => table.groups);
    this.slots = groups.length;
    const begun = await this.each(groups, (group) => this.begin(group, known.get(group.groupId)));
    const settled = await this.each(groups, (group, at) => this.readOn(group, begun[at]!.slot));
    const usableFromMs = maxOf(settled.map(({ nowMs }) => nowMs));
    const ended = await this.each(groups, async (group, at) => {
      const { slot } = await this.readOn(group, settled[at]!.slot);
      const settledIndex = lastOf(settled[at]!.slot);
      const isNew = begun[at]!.hasNewState;
      const states = slot.states.map((state, of) =>
        isNew && of === slot.states.length - 1 ? { ...state, usableFromMs, settledIndex } : state,
      );
      this.slotsDone++;
      this.tell();
      // Earlier times are restored from the manifests of earlier runs.
      return trimmed({ ...slot, states, settledIndex }, before?.throughMs ?? 0);
    });
    const after = only(await source.topology(), tables);
    if (isChanging(after) || slotsOf(after) !== slotsOf(topology)) return undefined;
    await this.packs.finish();
    const throughMs = minOf(settled.map((one) => one.throughMs));
    const manifest: Manifest = { format: 1, throughMs, topology, slots: ended };
    await writeManifest(store, manifest);
    return { throughMs, ...this.progress };
  }

  /** The slot with a state to go on from, new or known. */
  private async begin(
    group: GroupInfo,
    known: KeptSlot | undefined,
  ): Promise<{ readonly slot: KeptSlot; readonly hasNewState: boolean }> {
    const slot = known && (await this.continued(group, known));
    if (slot !== undefined && !this.request.isFull && !isLogLarge(slot)) return { slot, hasNewState: false };
    return { slot: await this.withNewState(group, slot), hasNewState: true };
  }

  /** Undefined when the node has freed a part of the log that the store doesn't have. */
  private async continued(group: GroupInfo, known: KeptSlot): Promise<KeptSlot | undefined> {
    try {
      return (await this.readOn(group, known)).slot;
    } catch (why) {
      if (why instanceof NotReadable) return undefined;
      throw why;
    }
  }

  /** Reads the log beside a state that takes long: the node frees the log meanwhile. With a known log earlier times stay restorable. */
  private async withNewState(group: GroupInfo, known: KeptSlot | undefined): Promise<KeptSlot> {
    let slot = known;
    let isOver = false;
    const reading = this.readState(group, (meta) => {
      slot ??= { groupId: group.groupId, states: [{ ...NO_STATE, meta }], log: [], settledIndex: 0 };
    }).finally(() => {
      isOver = true;
    });
    const following = async (): Promise<void> => {
      for (;;) {
        await Promise.race([pause(this.request.env, FOLLOW_MS), reading]);
        if (isOver) return;
        if (slot !== undefined) slot = (await this.readOn(group, slot)).slot;
      }
    };
    const [state] = await Promise.all([reading, following()]);
    const { groupId } = group;
    const log = slot?.log ?? [];
    // The state came from another leader in the end, which had an older one.
    const hasHole = known === undefined && (log[0]?.first ?? 0) > (metaOf(state)?.appliedIndex ?? 0) + 1;
    return {
      ...{ groupId, settledIndex: 0 },
      ...{ states: [...(known?.states ?? []), state], log: hasHole ? [] : log },
    };
  }

  private readState(group: GroupInfo, began: (meta: string) => void): Promise<KeptState> {
    return this.request.source.fromLeader(group, async (slots) => {
      const rows: Piece[] = [];
      let meta = '';
      for await (const part of slots.readState(group.groupId)) {
        if (part.meta?.length) {
          meta = part.meta.toString('base64');
          began(meta);
        }
        if (part.rows?.length) rows.push(await this.packs.add(part.rows));
        this.tell();
      }
      return { ...NO_STATE, meta, rows };
    });
  }

  /** Reads the slot's log to its present end. */
  private readOn(group: GroupInfo, slot: KeptSlot): Promise<ReadLog> {
    const after = lastOf(slot);
    return this.request.source.fromLeader(group, async (slots) => {
      const entries: Piece[] = [];
      const end = { last: 0, throughMs: 0, nowMs: 0 };
      for await (const part of slots.readLog(group.groupId, after)) {
        if (part.lastIndex)
          Object.assign(end, { last: part.lastIndex, throughMs: part.throughMs, nowMs: part.nowMs });
        if (part.entries?.length) entries.push(await this.packs.add(part.entries));
        this.tell();
      }
      const log: KeptLog[] = [...slot.log];
      if (end.last > after) log.push({ first: after + 1, last: end.last, entries });
      return { slot: { ...slot, log }, throughMs: end.throughMs, nowMs: end.nowMs };
    });
  }

  private get progress(): BackupProgress {
    return { slots: this.slots, slotsDone: this.slotsDone, bytes: this.packs.bytes };
  }

  private tell(): void {
    this.request.progress(this.progress);
  }

  /** Runs `read` for each group, some at a time. Results are in the order of the groups. */
  private async each<Result>(
    groups: readonly GroupInfo[],
    work: (group: GroupInfo, at: number) => Promise<Result>,
  ): Promise<Result[]> {
    const results = new Array<Result>(groups.length);
    let next = 0;
    const worker = async (): Promise<void> => {
      for (let at = next++; at < groups.length; at = next++) results[at] = await work(groups[at]!, at);
    };
    await Promise.all(Array.from({ length: SLOTS_AT_ONCE }, worker));
    return results;
  }
}

/** The last entry that the store has, in a state or in the log. */
function lastOf({ states, log }: KeptSlot): number {
  const ofState = metaOf(states.at(-1)!)?.appliedIndex ?? 0;
  return log.at(-1)?.last ?? ofState;
}

function isLogLarge({ states, log }: KeptSlot): boolean {
  const newest = states.at(-1)!;
  const after = metaOf(newest)?.appliedIndex ?? 0;
  const sum = (pieces: readonly Piece[]): number => pieces.reduce((bytes, piece) => bytes + piece.bytes, 0);
  const behind = log.filter(({ last }) => last > after);
  const logBytes = behind.reduce((bytes, { entries }) => bytes + sum(entries), 0);
  return behind.length > LOGS_MAX || logBytes > Math.max(LOG_BYTES_MIN, LOG_TO_STATE_MAX * sum(newest.rows));
}

/** The topology with these tables only, and without the manager's: a restored cluster has its own. */
function only(whole: Topology, names: readonly string[]): Topology {
  const topology = { ...whole, tables: userTables(whole.tables) };
  if (names.length === 0) return topology;
  const missing = names.find((name) => !topology.tables.some((table) => table.name === name));
  if (missing !== undefined) throw new Error(`there is no table ${JSON.stringify(missing)}`);
  return { ...topology, tables: topology.tables.filter(({ name }) => names.includes(name)) };
}

function isChanging({ tables }: Topology): boolean {
  return tables.some(({ cuts = [], merges = [] }) => cuts.length + merges.length > 0);
}

/** Which groups have which keys. */
function slotsOf({ tables }: Topology): string {
  return JSON.stringify(tables.map(({ groups, starts }) => [starts, groups.map(({ groupId }) => groupId)]));
}
