/**
 * The interfaces through which local commands access their connection and node. They are implemented in
 * node/clients/session.ts, and declared here so that commands/ does not depend on sockets or on the cluster.
 */

import type { EvictionPolicy, TableLimitChange } from '../../cluster/table-limit.js';
import type { Reply } from '../../resp/reply.js';
import type { Args } from '../core/key-specs.js';
import type { ClientContextView, NodeAdmin } from './node-admin.js';

/**
 * The kinds of Pub/Sub topics. Each is a separate namespace that all databases share. A `prefix` topic
 * carries the changes to keys with that prefix, for client tracking.
 */
export type ChannelKind = 'channel' | 'pattern' | 'shard' | 'prefix';

/** The options of CLIENT TRACKING. */
export interface TrackingOptions {
  /** Id of the client that receives the invalidations instead of this one, or 0 for no redirection. */
  readonly redirect: number;
  readonly isBroadcast: boolean;
  readonly isOptIn: boolean;
  readonly isOptOut: boolean;
  readonly isNoLoop: boolean;
  readonly prefixes: readonly Buffer[];
}

export interface TrackingState extends TrackingOptions {
  /** Set by CLIENT CACHING. The next request is tracked in OPTIN mode, and not tracked in OPTOUT mode. */
  readonly overridesNextRequest: boolean;
  readonly isRedirectBroken: boolean;
}

export interface TrackingView {
  /** Undefined if tracking is off. */
  readonly state: TrackingState | undefined;
  enable(options: TrackingOptions): Reply | Promise<Reply>;
  disable(): void;
  overrideNextRequest(): void;
}

export interface PubSubView {
  readonly tracking: TrackingView;
  /** Whether the connection has any subscription. */
  readonly isSubscribed: boolean;
  subscribe(kind: ChannelKind, names: readonly Buffer[]): Reply | Promise<Reply>;
  /** Unsubscribes from the given names, or from all topics of this kind if `names` is empty. */
  unsubscribe(kind: ChannelKind, names: readonly Buffer[]): Reply;
  publish(kind: ChannelKind, name: Buffer, payload: Buffer): Reply | Promise<Reply>;
  /** Returns the names that any client in the cluster is subscribed to. */
  activeChannels(kind: ChannelKind): readonly Buffer[];
  /** Returns the number of subscribers in the cluster for each name. */
  subscriberCounts(
    kind: ChannelKind,
    names: readonly Buffer[],
  ): readonly number[] | Promise<readonly number[]>;
}

/** A connection's state for SYNC. */
export interface SyncView {
  /** Whether the client has announced itself as a Redis replica. */
  isReplica: boolean;
  /** Whether the client has requested only function libraries, without keys. */
  onlyFunctions: boolean;
  /** Streams the selected table as an RDB file, and returns its end marker as the reply. */
  send(): Promise<Reply>;
}

export interface Session {
  readonly id: number;
  name: string;
  libName: string;
  libVersion: string;
  /** Protocol of this request's reply and of later ones. */
  protocol: 2 | 3;
  /**
   * On the standalone (`plain`) port, the cluster looks like a single Redis server. On the `cluster` port, it
   * looks like a Redis Cluster.
   */
  readonly port: 'plain' | 'cluster';
  /** The replica port is a standalone port that reports the role of a replica, and implies READONLY. */
  readonly isReplicaPort?: boolean;
  /** Set by READONLY. Reads are then served by this node's own replica, if it has one. */
  allowFollowerRead: boolean;
  /** Set by CLIENT NO-TOUCH. */
  noTouch: boolean;
  /** Closes the connection after the pending replies have been sent. */
  quit(): void;
  /** Restores the state of a new connection (RESET). */
  reset(): void;
  readonly context: ClientContextView;
  /** The reply mode (CLIENT REPLY). */
  readonly replies: { setMode(mode: 'on' | 'off' | 'skip'): void };
  /** Whether this connection may currently use the selected table. */
  readonly authenticated: boolean;
  /** Whether the client is connected over the loopback interface. */
  readonly fromLoopback: boolean;
  readonly node: NodeView;
  /** The table that the connection has selected. */
  readonly table: TableView;
  readonly tableLimit: TableLimitView;
  readonly sentinel: SentinelView;
  /**
   * Implements WAIT. For each slot that this connection has written to, counts the other replicas that have
   * its writes on disk, and returns the minimum. Resolves when that reaches `needed`, when it no longer
   * can, or after `timeoutMs`. With `needsCommit`, it also waits until writes to async tables are committed.
   */
  waitForReplicas(
    needed: number,
    timeoutMs: number,
    needsCommit?: boolean,
  ): Promise<{ count: number; isCommitted: boolean }>;
  /** Kills the long-running scripts, or functions, in the tables that this connection's FLUSHALL would empty. */
  killScripts(isFunction: boolean): Promise<KillResult>;
  /** Resolves when the commands that precede this one in the pipeline have completed. */
  waitForEarlierCommands(): Promise<void>;
  /** Whether the selected table acknowledges writes before they are synced to disk. */
  readonly isAsync: boolean;
  readonly pubsub: PubSubView;
  readonly sync: SyncView;
  /**
   * Implements CLIENT UNBLOCK. Resolves to true if that client was blocked in a table that this connection
   * may use.
   */
  readonly blocked: { unblock(clientId: number, by: 'timeout' | 'error'): Promise<boolean> };
  /** Implements MULTI, DISCARD and UNWATCH. */
  readonly transaction: { begin(): Reply; discard(): Reply; unwatch(): Reply };
  /** Implements the `FT.*` commands. */
  search(name: `ft.${string}`, args: Args): Promise<Reply>;
  /** Implements EXEC. */
  runTransaction(): Promise<Reply>;
  /**
   * Returns the connection's line for CLIENT LIST and CLIENT INFO, without a line break. `currentArgs` is the
   * request that asks for it.
   */
  describe(currentArgs: Args): string;
}

/** A subcommand of DEBUG. */
export interface DebugCommand {
  /** Number of arguments, including DEBUG and the subcommand. A negative value is a minimum. */
  readonly arity: number;
  /** The subcommand's lines in DEBUG HELP. */
  readonly help: readonly string[];
  run(session: Session, args: Args): Reply | Promise<Reply>;
}

export interface NodeView extends NodeAdmin {
  readonly nodeId: number;
  /** The node id for Redis Cluster clients, which expect 40 hex digits. */
  readonly clusterNodeName: string;
  wallMs(): number;
  /** Which clients may use DEBUG. */
  readonly debugCommand: 'no' | 'local' | 'yes';
  /** Blocks the entire process for `ms` milliseconds (DEBUG SLEEP). */
  block(ms: number): void;
  readonly debug: {
    log(message: string): void;
    /** Checkpoints all changes, and then evicts everything from memory that is also on disk. */
    reload(): Promise<void>;
    setActiveExpiry(isOn: boolean): void;
  };
  /** Returns the settings as pairs of name and value, in order of definition. Secrets are omitted. */
  config(): readonly (readonly [string, string])[];
  /** Returns the INFO sections for this client, in order. Each has a title and pairs of field and value. */
  info(
    client: Pick<Session, 'port' | 'isReplicaPort' | 'context' | 'tableLimit'>,
  ): Promise<readonly (readonly [string, readonly (readonly [string, string])[]])[]>;
}

/** The size limit of the selected table. */
export interface TableLimitView {
  /** 0 if there is no limit. */
  readonly sizeLimitBytes: number;
  readonly evictionPolicy: EvictionPolicy;
  /** Undefined if there is no limit. */
  readonly usedBytes: number | undefined;
  change(change: TableLimitChange): Promise<void>;
}

export interface TableView {
  readonly id: number;
  readonly name: string;
  /** Number of slots, from 1 to 16,384. */
  readonly slots: number;
  /** Returns the nodes of the cluster, with the Redis Cluster address that each advertises. */
  nodes(): readonly ClusterNodeView[];
  /**
   * Returns contiguous ranges of the 16,384 hash slots, in order, with the replicas that serve them. Waits
   * briefly for unknown leaders to be looked up.
   */
  ranges(): Promise<readonly ClusterRangeView[]>;
  /**
   * Returns the number of keys in each hash slot from `first` to `last`, as reported by the slot leaders.
   * Rejects with a `CommandError` if a leader cannot be queried.
   */
  countKeys(first: number, last: number): Promise<readonly number[]>;
  /** Yields the keys of these hash slots in batches, some of which may be empty. */
  keysIn(first: number, last: number): AsyncIterable<readonly Buffer[]>;
  /** Runs a single-key command as if the client had sent it. */
  execute(argv: Args): Promise<Reply>;
}

/** The cluster as Sentinel clients see it. A master name is the name of a table. */
export interface SentinelView {
  /** True until the node has loaded its data and knows the tables. It cannot rule out any name until then. */
  readonly isLoading: boolean;
  masterNames(): readonly string[];
  /**
   * Returns the node that clients of the table should connect to, or undefined if this node cannot name one.
   * Waits briefly for an election in progress.
   */
  findMaster(name: string): Promise<MasterView | undefined>;
  otherNodes(): readonly SentinelNodeView[];
  /** Returns undefined if this node does not know the table. */
  checkQuorum(name: string): QuorumStatus | undefined;
}

export interface SentinelNodeView {
  /** 40 hex digits, the same as the node's id in CLUSTER NODES. */
  readonly runId: string;
  readonly host: string;
  readonly port: number;
  /** Whether the node is reachable and not shutting down. */
  readonly isAvailable: boolean;
}

export interface MasterView {
  readonly node: SentinelNodeView;
  /** The epoch of the topology. */
  readonly epoch: number;
  /** The number of replicas that form a majority in each slot of the table. */
  readonly quorum: number;
}

export interface QuorumStatus {
  readonly availableNodes: number;
  readonly slotsWithoutQuorum: number;
}

export interface ClusterNodeView {
  readonly nodeId: number;
  readonly clusterNodeName: string;
  readonly host: string;
  readonly clusterPort: number;
  readonly self: boolean;
  readonly reachable: boolean;
}

export interface ClusterRangeView {
  readonly first: number;
  readonly last: number;
  /** Undefined while this node does not know the leader. */
  readonly leaderNodeId: number | undefined;
  readonly followerNodeIds: readonly number[];
  readonly term: number;
}

/** `otherKind` means that a function is running although a script was to be killed, or the reverse. */
export type KillResult = 'killed' | 'otherKind' | 'none';
