/**
 * A system under test: running servers and the way that a load uses them. Several systems can share servers,
 * such as Redis with and without WAIT.
 */
import type { Target } from '../load/plan.js';

/**
 * Which nodes the clients connect to. `one` is node 1, which is normally the leader. `other` is node 2, which
 * then forwards every command. `leader` is the node that leads the most slots. `all` spreads clients over all
 * nodes. `cluster` sends each key to its leader, as a cluster client does.
 */
export const VIAS = ['one', 'other', 'leader', 'all', 'cluster'] as const;
export type Via = (typeof VIAS)[number];

export interface System {
  readonly name: string;
  /** A one-line description of what an acknowledged write guarantees. */
  readonly guarantee: string;
  readonly protocol: 'resp' | 'etcd';
  /** If set, the system supports only these commands. */
  readonly supportedCommands?: readonly string[];
  /** Whether to send `WAIT 1` after each write. */
  readonly wait: boolean;
  /** Overrides the load's mix, in order to compare commands on the same servers. */
  readonly mix?: string;
  readonly setupCommands?: readonly (readonly string[])[];
  targets(via: Via): Promise<readonly Target[]>;
  /** Returns the process IDs of the servers, for measuring CPU usage. */
  pids(): readonly number[];
}

/** The servers of one product. */
export interface Servers {
  /**
   * Returns undefined if these servers do not provide that system. Rejects with `Unavailable` if they cannot
   * start.
   */
  system(name: string): Promise<System | undefined>;
  stop(): Promise<void>;
}

/** The system cannot run on this machine, so its measurements are skipped. */
export class Unavailable extends Error {
  override readonly name = 'NotHere';
}
