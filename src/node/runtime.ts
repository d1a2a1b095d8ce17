/** The interfaces between a node and its environment, and to its observers. */
import type { Boot, PlacementClient } from '../cluster/topology.js';
import type { PeerTransport } from '../rpc/transport/transport.js';
import type { Env } from '../runtime/env.js';
import type { BinlogEntry } from '../storage/binlog/binlog.js';
import type { Engine } from '../storage/engine/engine.js';
import type { Files } from '../storage/files.js';
import type { Identity } from './identity/data-directory.js';
import type { RollbackGuard } from './identity/rollback-guard.js';
import type { NodeSlot } from './node-slot.js';
import type { TraceSink } from './trace-sink.js';

/** A node's environment: the five seams that the simulator replaces, and the handler of fatal errors. */
export interface NodeRuntime {
  readonly env: Env;
  readonly files: Files;
  /** What operators call the node. */
  readonly name?: string;
  openEngine(): Promise<Engine>;
  /** Puts a damaged engine aside, and opens an empty one. */
  replaceEngine?(): Promise<Engine>;
  /** Opens the streams to and from the peers, under this identity. Called once. */
  connectPeers(identity: Identity): Promise<PeerTransport>;
  /** Creates the client of PM. `registrationKey` is already on disk. */
  placement(registrationKey: string, identity: Identity | undefined): PlacementClient;
  /** Tests whether a TCP port of another node accepts connections. Without it, no ports are probed. */
  canConnect?(host: string, port: number): Promise<boolean>;
  /** The manager address that a node has announced, if it is at least as new as the topology's, which has the start `storedBoot`. */
  announcedManagerAddress?(nodeId: number, storedBoot: Boot | undefined): string | undefined;
  readonly rollbackGuard?: RollbackGuard;
  /** Where spans of requests go; without it nothing is traced. */
  readonly traces?: TraceSink | undefined;
  /** The factor by which lack of processor time slows the node's work (cpu-contention.ts); 1 by default. */
  cpuContention?(): number;
  /** Stops the process. The node must not go on working after this call. */
  fatal(error: unknown): void;
}

/** Callbacks for observers of a node, such as the simulator's checks. */
export interface NodeObserver {
  entryApplied?(slot: NodeSlot, entry: BinlogEntry): void;
  statusChanged?(slot: NodeSlot): void;
  snapshotInstalled?(slot: NodeSlot): void;
}
