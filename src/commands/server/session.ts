/**
 * What a local command may see of the connection and the node it came in on. Implemented in `node/clients/session.ts`;
 * here so that `commands/` needs to know neither sockets nor the cluster.
 */
import type { Reply } from '../../resp/reply.js';
import type { Args } from '../core/key-specs.js';
import type { ClientContextView, NodeAdmin } from './node-admin.js';

/** Namespaces of their own, each the same for all databases. */
/** `prefix`: of keys whose changes are listened to. */
export type ChannelKind = 'channel' | 'pattern' | 'shard' | 'prefix';

/** What client tracking was asked to do. */
export interface TrackingOptions {
  /** The client that is told instead; 0: this one. */
  readonly redirect: number;
  readonly isBroadcast: boolean;
  readonly isOptIn: boolean;
  readonly isOptOut: boolean;
  readonly isNoLoop: boolean;
  readonly prefixes: readonly Buffer[];
}

export interface TrackingState extends TrackingOptions {
  /** CLIENT CACHING: the next request is the other way round. */
  readonly overridesNextRequest: boolean;
  readonly isRedirectBroken: boolean;
}

export interface TrackingView {
  /** undefined: off. */
  readonly state: TrackingState | undefined;
  enable(options: TrackingOptions): Reply | Promise<Reply>;
  disable(): void;
  overrideNextRequest(): void;
}

export interface PubSubView {
  readonly tracking: TrackingView;
  /** The connection listens to something. */
  readonly isSubscribed: boolean;
  subscribe(kind: ChannelKind, names: readonly Buffer[]): Reply | Promise<Reply>;
  /** Without names: from all of the kind. */
  unsubscribe(kind: ChannelKind, names: readonly Buffer[]): Reply;
  publish(kind: ChannelKind, name: Buffer, payload: Buffer): Reply | Promise<Reply>;
  /** That any client of the cluster listens to. */
  activeChannels(kind: ChannelKind): readonly Buffer[];
  /** How many clients of the cluster listen to each. */
  subscriberCounts(
    kind: ChannelKind,
    names: readonly Buffer[],
  ): readonly number[] | Promise<readonly number[]>;
}

/** SYNC. */
export interface SyncView {
  /** It has said that it wants to follow. */
  isReplica: boolean;
  /** It wants no keys. */
  onlyFunctions: boolean;
  /** The selected table as an RDB; answers the end of it. */
  send(): Promise<Reply>;
}

export interface Session {
  readonly id: number;
  name: string;
  libName: string;
  libVersion: string;
  /** Protocol of this request's reply and of later ones. */
  protocol: 2 | 3;
  /** On the plain port the cluster looks like one Redis, on the cluster port like a Redis Cluster. */
  readonly port: 'plain' | 'cluster';
  /** READONLY: reads are served by this node's own replica where it has one. */
  allowFollowerRead: boolean;
  /** The connection answers what came before and closes. */
  quit(): void;
  /** Back to the state of a fresh connection (RESET). */
  reset(): void;
  readonly context: ClientContextView;
  /** CLIENT REPLY. */
  readonly replies: { setMode(mode: 'on' | 'off' | 'skip'): void };
  /** May this connection use the selected table now? */
  readonly authenticated: boolean;
  /** Does the client connect from this machine? */
  readonly fromLoopback: boolean;
  readonly node: NodeView;
  /** The table that the connection has selected. */
  readonly table: TableView;
  /**
   * How many other replicas have the last write of this connection on disk, of each slot that it wrote to; the least. Resolves when
   * that is `needed` or more, when it can't become so, or after `timeoutMs`.
   */
  waitForReplicas(needed: number, timeoutMs: number): Promise<number>;
  /** Its table answers writes before they are on synced disks. */
  readonly isAsync: boolean;
  readonly pubsub: PubSubView;
  readonly sync: SyncView;
  /** CLIENT UNBLOCK: whether that client was waiting, in a table that this one may use. */
  readonly blocked: { unblock(clientId: number, by: 'timeout' | 'error'): Promise<boolean> };
  /** What MULTI began. */
  readonly transaction: { begin(): Reply; discard(): Reply; unwatch(): Reply };
  /** EXEC. */
  runTransaction(): Promise<Reply>;
  /** One line as CLIENT LIST and CLIENT INFO print it, without the line end. `asking`: the request that wants to know. */
  describe(currentArgs: Args): string;
}

/** A subcommand of DEBUG. */
export interface DebugCommand {
  /** Counts DEBUG and the subcommand; a negative one is a minimum. */
  readonly arity: number;
  /** What HELP answers. */
  readonly help: readonly string[];
  run(session: Session, args: Args): Reply | Promise<Reply>;
}

export interface NodeView extends NodeAdmin {
  readonly nodeId: number;
  /** Forty hex digits, as Redis Cluster clients expect a node's name. */
  readonly clusterNodeName: string;
  wallMs(): number;
  /** Which clients may use DEBUG. */
  readonly debugCommand: 'no' | 'local' | 'yes';
  /** Stops the whole process for a while (DEBUG SLEEP). */
  block(ms: number): void;
  readonly debug: {
    log(message: string): void;
    /** Checkpoints what is new, and lets go of all that is in memory and on disk. */
    reload(): Promise<void>;
    setActiveExpiry(isOn: boolean): void;
  };
  /** name, value, in the order of definition; secrets left out. */
  config(): readonly (readonly [string, string])[];
  /** INFO's sections in order: title, then `field:value` pairs; as seen by this client. */
  info(
    client: Pick<Session, 'port' | 'context'>,
  ): Promise<readonly (readonly [string, readonly (readonly [string, string])[]])[]>;
}

export interface TableView {
  readonly id: number;
  readonly name: string;
  /** 1..16384 */
  readonly slots: number;
  /** The nodes of the cluster with the Redis Cluster address that each advertises. */
  nodes(): readonly ClusterNodeView[];
  /** Contiguous ranges of the 16,384 hash slots with the replicas that serve them, in order. Members are asked who leads, for a moment. */
  ranges(): Promise<readonly ClusterRangeView[]>;
  /** Keys of each hash slot from `first` to `last`, from the slots' leaders. Rejects with a CommandError where one can't be asked. */
  countKeys(first: number, last: number): Promise<readonly number[]>;
  /** Keys of these hash slots, in pages, some of them empty. */
  keysIn(first: number, last: number): AsyncIterable<readonly Buffer[]>;
  /** A command on one key, as if the client had sent it. */
  execute(argv: Args): Promise<Reply>;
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
  /** undefined while no leader is known here. */
  readonly leaderNodeId: number | undefined;
  readonly followerNodeIds: readonly number[];
  readonly term: number;
}
