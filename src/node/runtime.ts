/**
 * The interfaces through which a node performs I/O and notifies observers. `node/process.ts` implements them
 * for a real process, and the simulator replaces them with fakes.
 */

import type { Boot, PlacementClient } from '../cluster/topology.js';
import type { TopologyCounters } from '../cluster/topology-counters.js';
import type { PeerTransport } from '../rpc/transport/transport.js';
import type { Env } from '../runtime/env.js';
import type { BinlogEntry } from '../storage/binlog/binlog.js';
import type { SyncMark } from '../storage/binlog/sync-mark.js';
import type { Engine, EngineRange } from '../storage/engine/engine.js';
import type { Files } from '../storage/files.js';
import type { ValueLogOwner } from '../storage/values/options.js';
import type { Identity } from './identity/data-directory.js';
import type { RollbackGuard } from './identity/rollback-guard.js';
import type { NodeSlot } from './node-slot.js';
import type { TraceSink } from './trace-sink.js';

/**
 * Everything that a node needs from its environment: the clock and random source, files, the storage engine,
 * peer connections, the placement manager (PM), and a handler for fatal errors.
 */
export interface NodeRuntime {
  readonly env: Env;
  readonly files: Files;
  /** The node's name, as shown to operators. */
  readonly name?: string;
  /** Opens the engine with its checksums and its value log (`node/disk/engine-stack.ts`). */
  openEngine(owner: ValueLogOwner): Promise<Engine>;
  /** Moves a corrupt engine to a quarantine directory and opens an empty one. */
  replaceEngine?(owner: ValueLogOwner): Promise<Engine>;
  readonly engineRepair?: EngineRepair;
  readonly syncMark?: SyncMark;
  /** Opens the streams to and from the peers, using this identity. Called once. */
  connectPeers(identity: Identity): Promise<PeerTransport>;
  /** Creates the PM client. `registrationKey` has already been persisted. */
  placement(
    registrationKey: string,
    identity: Identity | undefined,
    counters: () => TopologyCounters,
  ): PlacementClient;
  /** Tests whether a TCP port on another node accepts connections. If this is absent, no ports are probed. */
  canConnect?(host: string, port: number): Promise<boolean>;
  /**
   * Returns the PM address that a node has announced, if the announcement is at least as recent as
   * `storedBoot`, the last start of that node's process that the topology records.
   */
  announcedManagerAddress?(nodeId: number, storedBoot: Boot | undefined): string | undefined;
  /** Restricts the replicas' votes if the data directory may have been restored to an earlier state. */
  readonly rollbackGuard?: RollbackGuard;
  /** Returns true while incremental backups read the log (`node/disk/backup-retention.ts`). Defaults to false. */
  readonly backupsNeedLog?: () => boolean;
  /** The destination for trace spans. If this is absent, tracing is disabled. */
  readonly traces?: TraceSink | undefined;
  /**
   * Returns the factor by which CPU contention slows down the node (`node/cpu-contention.ts`). Defaults to 1.
   */
  cpuContention?(): number;
  /** Stops the process. The node must not do any more work after this call. */
  fatal(error: unknown): void;
}

/** The keys that a bad block of the storage engine may have held. */
export interface LostRange extends EngineRange {
  readonly reason: string;
}

/** Repairs the storage engine's files (`node/disk/engine-repair.ts`). */
export interface EngineRepair {
  excise(): Promise<boolean>;
  lostRanges(): Promise<readonly LostRange[]>;
  forgetLostRanges(): Promise<void>;
  deleteReplacedEngines(): Promise<void>;
}

/** Callbacks for observers of a node, such as the simulator's checks. */
export interface NodeObserver {
  entryApplied?(slot: NodeSlot, entry: BinlogEntry): void;
  statusChanged?(slot: NodeSlot): void;
  snapshotInstalled?(slot: NodeSlot): void;
}
