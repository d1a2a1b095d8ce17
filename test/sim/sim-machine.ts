/**
 * A simulated machine. It runs one node process, which can crash and restart, and has a disk that persists
 * across restarts.
 *
 * An effect is a file operation, an engine operation or a sent message. `beforeEffect` may crash the machine
 * at any effect, which then does not happen. A power failure loses unsynced data according to its mode
 * (`sim-files.ts` and the memory engine). A `kill` ends only the process, and preserves the page cache.
 */

import type { PlacementClient } from '../../src/cluster/topology.js';
import type { TopologyCounters } from '../../src/cluster/topology-counters.js';
import { type ActivityDeps, ActivityReader } from '../../src/node/admin/activity.js';
import { createNodeServices } from '../../src/node/admin/node-services.js';
import type { NodeServices } from '../../src/node/clients/session-deps.js';
import type { NodeSettings } from '../../src/node/config/settings.js';
import { inlinePolicy, openEngineStack } from '../../src/node/disk/engine-stack.js';
import type { Identity } from '../../src/node/identity/data-directory.js';
import { Node } from '../../src/node/node.js';
import type { NodeSlot } from '../../src/node/node-slot.js';
import type { NodeObserver, NodeRuntime } from '../../src/node/runtime.js';
import type { Log } from '../../src/runtime/env.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import type { BinlogEntry } from '../../src/storage/binlog/binlog.js';
import type { BinlogPosition } from '../../src/storage/binlog/sync-mark.js';
import { DiskFull } from '../../src/storage/disk-full.js';
import type { Engine } from '../../src/storage/engine/engine.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import type { Files } from '../../src/storage/files.js';
import { invariant } from '../../src/util/assert.js';
import { DurableImage } from './checks/durable-image.js';
import type { Scheduler } from './scheduler.js';
import { type MachineClock, SimProcess } from './sim-env.js';
import { type CrashMode, SimFiles } from './sim-files.js';
import type { SimNetwork, SimTransport } from './sim-network.js';

export interface DiskSettings {
  readonly operationUsMax: number;
  readonly syncUsMax: number;
  /** One in this many syncs takes up to `slowSyncUsMax`. 0 disables slow syncs. */
  readonly slowSyncEvery: number;
  readonly slowSyncUsMax: number;
}

/** Hooks for observing disks without changing them (test/storage/crash-matrix.ts). */
export interface DiskWatch {
  files(machine: SimMachine, files: Files): Files;
  engine(machine: SimMachine, engine: Engine): Promise<Engine>;
  /** Called when the machine boots. */
  boots(machine: SimMachine): void;
  /** Called when the process ends for any reason, before the disk loses data. */
  ends(machine: SimMachine): void;
  applied(slot: NodeSlot, entry: BinlogEntry): void;
}

export interface MachineDeps {
  readonly scheduler: Scheduler;
  readonly network: SimNetwork;
  readonly seed: number;
  readonly clock: MachineClock;
  readonly disk: DiskSettings;
  readonly settings: NodeSettings;
  readonly log: (machine: SimMachine) => Log;
  readonly observer: (machine: SimMachine) => NodeObserver;
  readonly placement: (
    machine: SimMachine,
    proc: SimProcess,
    key: string,
    identity: Identity | undefined,
    counters: () => TopologyCounters,
  ) => PlacementClient;
  /**
   * Hooks for the built-in PM. `prepare` runs before the node opens its data, and `startManager` afterward.
   */
  readonly builtInPm?: {
    prepare(machine: SimMachine, files: Files, proc: SimProcess): Promise<void>;
    startManager(machine: SimMachine, files: Files, proc: SimProcess): Promise<void>;
  };
  /** Called when a node reports a fatal error or fails to open. */
  readonly fatal: (machine: SimMachine, reason: unknown) => void;
  readonly counted: (what: string) => void;
  /** Event loop time per command on the leader, as reported to PM. If undefined, no load is reported. */
  readonly commandMs: number | undefined;
  readonly watch: DiskWatch | undefined;
  /** Called with each effect's kind before it happens. Returns true if it crashed the machine. */
  readonly beforeEffect: (machine: SimMachine, kind: string) => boolean;
}

export type StopMode = CrashMode | 'kill';

export class SimMachine {
  /** Number of effects performed, across all restarts. */
  effects = 0;
  bootCount = 0;
  node: Node | undefined;
  proc: SimProcess | undefined;
  /** The node ID, or 0 until the node has registered. */
  nodeId = 0;
  /** Set once a backup has contacted this machine. */
  isBackedUp = false;
  /** Factor by which disk operations are slowed down. */
  diskSlowdown = 1;
  files: SimFiles;
  /** The logs that would survive a power failure. */
  readonly image: DurableImage;
  engine: MemoryEngine;
  /** The binlog's sync mark. It is never synced, so a power failure loses it. */
  private synced: BinlogPosition | undefined;
  private transport: SimTransport | undefined;
  /** Source of the node's load reports to PM, in scenarios where commands have a cost. */
  activity: ActivityReader | undefined;
  private readonly seenRuns = new Map<number, number>();
  private workedMs = 0;
  private workedAtMs = 0;
  private readonly diskRng: Random;
  /** Free space as a fraction of the low watermark, or undefined if the disk is not being filled. */
  private freeFraction: number | undefined;

  /** `number` identifies the machine and starts at 1. PM assigns the node ID separately. */
  constructor(
    readonly number: number,
    private readonly deps: MachineDeps,
  ) {
    this.diskRng = seededRandom(deps.seed, number, 0xd15c);
    this.image = new DurableImage(() => deps.counted('purge with entries copied forward'));
    this.files = new SimFiles(() => invariant(false, 'disk used before boot'));
    this.engine = new MemoryEngine(undefined, undefined, seededRandom(deps.seed, number, 0x57e9));
  }

  get isUp(): boolean {
    return this.node !== undefined;
  }

  get clock(): MachineClock {
    return this.deps.clock;
  }

  boot(): void {
    invariant(this.proc === undefined, 'booted twice', { machine: this.number });
    const { deps } = this;
    this.bootCount++;
    const random = seededRandom(deps.seed, this.number, this.bootCount);
    const proc = new SimProcess(
      deps.scheduler,
      this.number * 1000 + this.bootCount,
      deps.clock,
      random,
      deps.log(this),
    );
    this.proc = proc;
    const schedule = this.scheduleOf(proc);
    this.files = this.files.incarnation(schedule);
    this.engine = this.engine.reopen(schedule);
    deps.watch?.boots(this);
    this.open(proc).catch((reason) => {
      if (proc.alive) deps.fatal(this, reason);
    });
  }

  /** Ends the process immediately. `mode` determines which data survives on the disk. */
  end(mode: StopMode, random: Random): void {
    const { proc } = this;
    invariant(proc !== undefined, 'the process is not running', { machine: this.number });
    this.deps.watch?.ends(this);
    proc.kill();
    this.proc = undefined;
    this.node = undefined;
    if (mode === 'kill') {
      this.files.kill();
      this.engine = this.engine.kill(random);
    } else {
      this.synced = undefined;
      if (this.files.crash(random, mode)) this.deps.counted('unsynced data lost');
      this.engine = this.engine.crash(mode === 'drop' ? NOTHING_SURVIVES : random);
    }
    if (this.transport !== undefined) this.deps.network.died(this.transport, mode !== 'kill');
    this.transport = undefined;
  }

  /** Reduces the free space to a fraction of the low watermark. Pass undefined to remove the limit. */
  fillDisk(freeFraction: number | undefined): void {
    this.freeFraction = freeFraction;
    if (freeFraction === undefined) this.files.capacityBytes = CAPACITY_BYTES;
    else if (this.proc !== undefined) void this.fill();
  }

  /** On a paused machine `freeBytes` may return late, when the fault has already been healed. */
  private async fill(): Promise<void> {
    const { files } = this;
    files.capacityBytes = CAPACITY_BYTES;
    const usedBytes = CAPACITY_BYTES - (await files.freeBytes());
    const { freeFraction } = this;
    if (freeFraction === undefined) return;
    this.deps.counted(freeFraction < NEARLY_FULL_FRACTION ? 'disk full' : 'disk space low');
    files.capacityBytes = usedBytes + Math.floor(this.deps.settings.binlog.freeBytesMin * freeFraction);
  }

  private async open(proc: SimProcess): Promise<void> {
    const { deps } = this;
    const stats = {
      pid: 1000 + this.number,
      wallMs: () => proc.wallMs(),
      ports: { plain: 0, cluster: 0 },
      connections: () => 0,
      counters: () => ({
        connectionsAccepted: 0,
        connectionsRejected: 0,
        requests: 0,
        bytesReceived: 0,
        bytesSent: 0,
      }),
      memoryBytes: () => 0,
      memoryLimits: () => ({ systemBytes: 0, peakBytes: 0, startBytes: 0 }),
      heap: () => ({ allocatedBytes: 0, activeBytes: 0 }),
      loop: () => ({ iterations: 0, busyMs: this.busyMs() }),
      machineIdleMs: () => (deps.commandMs === undefined ? 0 : proc.monotonicMs()),
      system: 'none',
      cpu: () => ({ user: 0, system: 0 }),
      sent: () => ({ messages: 0, frames: 0, bytes: 0 }),
      uptimeSeconds: () => 0,
    };
    await deps.builtInPm?.prepare(this, this.files, proc);
    if (!proc.alive) return;
    const node = await Node.open(
      this.createRuntime(proc),
      deps.settings,
      (own) => {
        const view = createNodeServices(own, {}, stats, proc);
        if (deps.commandMs !== undefined) this.activity = this.activityOf(proc, view, stats);
        return view;
      },
      stats.pid,
      deps.observer(this),
    );
    if (!proc.alive) return;
    this.node = node;
    await deps.builtInPm?.startManager(this, this.files, proc);
  }

  private activityOf(proc: SimProcess, view: NodeServices, stats: ActivityDeps['stats']): ActivityReader {
    const disk = () => ({ diskFreeBytes: 0, diskBytes: 0 });
    return new ActivityReader({
      ...{ view, stats, disk, node: () => this.node },
      monotonicMs: () => proc.monotonicMs(),
    });
  }

  /**
   * Commands take no virtual time, so this computes the busy time from command counts, capped at the elapsed
   * time.
   */
  private busyMs(): number {
    const { commandMs = 0 } = this.deps;
    if (commandMs === 0) return 0;
    const nowMs = this.proc!.monotonicMs();
    let workMs = 0;
    for (const [groupId, { runs }] of this.node?.view.costs.runCounts ?? []) {
      const isLed = this.node!.replicas.get(groupId)?.isLeader === true;
      workMs +=
        (runs - (this.seenRuns.get(groupId) ?? 0)) * (isLed ? commandMs : commandMs * FOLLOWER_COST_FACTOR);
      this.seenRuns.set(groupId, runs);
    }
    this.workedMs += Math.min(workMs, nowMs - this.workedAtMs);
    this.workedAtMs = nowMs;
    return this.workedMs;
  }

  private createRuntime(proc: SimProcess): NodeRuntime {
    const { deps } = this;
    const files = deps.watch?.files(this, this.files) ?? this.files;
    return {
      env: proc,
      backupsNeedLog: () => this.isBackedUp,
      files,
      openEngine: async (owner) => {
        const tree = (await deps.watch?.engine(this, this.engine)) ?? this.engine;
        return openEngineStack(tree, { ...owner, env: proc, files }, inlinePolicy(proc, deps.settings.slot));
      },
      syncMark: {
        read: async () => this.synced,
        advance: (position) => {
          if (proc.alive) this.synced = position;
        },
        flush: async () => {},
      },
      connectPeers: async (identity) => {
        this.nodeId = identity.nodeId;
        this.transport = deps.network.listen(identity.nodeId, proc);
        return this.transport;
      },
      placement: (key, identity, counters) => deps.placement(this, proc, key, identity, counters),
      fatal: (reason) => {
        // A full disk is an injected fault, not a bug.
        if (proc.alive && !(reason instanceof DiskFull)) deps.fatal(this, reason);
      },
    };
  }

  private scheduleOf(proc: SimProcess): (label: string, run: () => void) => void {
    return (label, run) => {
      const kind = kindOf(label);
      this.deps.scheduler.after(this.latencyUs(kind), kind, proc, () => {
        if (!this.effect(kind)) run();
      });
    };
  }

  /** Counts an effect. Returns true if the machine crashed before the effect could happen. */
  effect(kind: string): boolean {
    if (this.proc === undefined || this.deps.beforeEffect(this, kind)) return true;
    this.effects++;
    return false;
  }

  private slowed(us: number): number {
    return this.diskSlowdown === 1 ? us : Math.min(us * this.diskSlowdown, SLOWED_US_MAX);
  }

  private latencyUs(kind: string): number {
    const { operationUsMax, syncUsMax, slowSyncEvery, slowSyncUsMax } = this.deps.disk;
    if (!kind.includes('sync')) return this.slowed(1 + this.diskRng.below(operationUsMax));
    const slow = slowSyncEvery > 0 && this.diskRng.below(slowSyncEvery) === 0;
    return this.slowed(20 + this.diskRng.below(slow ? slowSyncUsMax : syncUsMax));
  }
}

/** Cost of a command on a follower, relative to the leader. */
const FOLLOWER_COST_FACTOR = 0.2;

/** With less free space than this, a node is unlikely to notice before a write fails. */
export const NEARLY_FULL_FRACTION = 0.1;

/** Upper limit on the latency of a slow disk, so that it still makes progress. */
const SLOWED_US_MAX = 2_000_000;

/**
 * Returns the kind of an effect, such as `file append` for `append binlog/00000001.seg`. Engine labels are
 * returned unchanged.
 */
function kindOf(label: string): string {
  if (label.startsWith('engine')) return label;
  const space = label.indexOf(' ');
  return `file ${space < 0 ? label : label.slice(0, space)}`;
}

const CAPACITY_BYTES = 2 ** 40;
const NOTHING_SURVIVES: Random = { u32: () => 0, float: () => 0, below: () => 0 };
