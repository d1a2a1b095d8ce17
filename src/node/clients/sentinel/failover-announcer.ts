/**
 * Publishes Sentinel's failover events to this node's own subscribers, when a node that clients may be using
 * as the master of a table fails or starts to shut down.
 *
 * Nothing is published when leadership moves between healthy nodes. The previous master still serves every
 * key, whereas an event makes clients reconnect, and some of them drop their commands in flight and send them
 * again. Clients may therefore be connected to any node that has ever been the master, so all of those nodes
 * are watched.
 *
 * - `+switch-master` is published as soon as the node is silent or shutting down. If its connections have
 *   broken, its clients are reconnecting already, and the event is delayed until they have finished: ioredis
 *   gives up permanently if it receives the event while it is looking up the master.
 * - `+sdown` is published only once the node is unreachable. node-redis listens to this event instead of
 *   `+switch-master`, and reacts by dropping its commands in flight, which a node that is shutting down would
 *   still execute.
 */
import { type Env, every, type Timer } from '../../../runtime/env.js';
import type { Subscriptions } from '../../pubsub/subscriptions.js';
import { SWITCH_MASTER_TOPIC, type Topic, toTopic } from '../../pubsub/topic.js';
import type { TopologyView } from '../../topology/topology-view.js';
import type { MasterLocator } from './master-locator.js';

const CHECK_INTERVAL_MS = 100;
/** How often the current masters are recorded while there are subscribers, who may have asked another node. */
const SAMPLE_INTERVAL_MS = 1000;
/** How long the clients of a crashed node get to reconnect before `+switch-master` is published. */
const RECONNECT_WAIT_MS = 3000;
const DOWN_TOPIC = toTopic('channel', Buffer.from('+sdown'));

export interface AnnouncerNode {
  readonly sentinel: MasterLocator;
  readonly pubsub: { readonly localSubscriptions: Pick<Subscriptions, 'topics' | 'announce'> };
  topology(): TopologyView;
}

/** The subscribers on one kind of port, and the master names by which they know a table. */
export interface Audience {
  readonly subscriptions: Pick<Subscriptions, 'topics' | 'announce'>;
  namesOf(table: string): readonly string[];
}

/** A node that clients may be using as the master of a table. */
interface WatchedMaster {
  readonly table: string;
  readonly nodeId: number;
  /** The host and port, separated by a space as in Sentinel's events. */
  readonly address: string;
  /** Whether `+switch-master` has been published since the node was last available. */
  isSwitched: boolean;
  /** When `+sdown` was published, if it was since the node was last available. */
  downAtMs?: number | undefined;
}

export class FailoverAnnouncer {
  private readonly watched = new Map<string, WatchedMaster>();
  private readonly audiences: readonly Audience[];
  private sampledAtMs = Number.NEGATIVE_INFINITY;
  private timer: Timer | undefined;

  constructor(
    private readonly env: Pick<Env, 'after' | 'monotonicMs'>,
    private readonly node: AnnouncerNode,
    sentinelPort?: Audience,
  ) {
    const dataPorts: Audience = {
      subscriptions: node.pubsub.localSubscriptions,
      namesOf: (table) => [table],
    };
    this.audiences = sentinelPort === undefined ? [dataPorts] : [dataPorts, sentinelPort];
    node.sentinel.onMasterFound = (table, nodeId) => this.watch(table, nodeId);
  }

  start(): void {
    this.timer = every(this.env, CHECK_INTERVAL_MS, () => {
      this.sampleMasters();
      if (this.watched.size > 0) void this.announceFailovers();
    });
  }

  close(): void {
    this.timer?.cancel();
  }

  /** Publishes the events that are due. Calls may overlap. */
  async announceFailovers(): Promise<void> {
    const lost: WatchedMaster[] = [];
    for (const master of this.watched.values()) {
      if (this.node.sentinel.isAvailable(master.nodeId))
        Object.assign(master, { isSwitched: false, downAtMs: undefined });
      else lost.push(master);
    }
    await Promise.all(lost.map((master) => this.announce(master)));
  }

  private async announce(master: WatchedMaster): Promise<void> {
    const { sentinel } = this.node;
    const { table, nodeId, address } = master;
    if (master.isSwitched && sentinel.isReachable(nodeId)) return;
    const next = (await sentinel.findMaster(table))?.node;
    const key = watchKey(table, nodeId);
    if (this.watched.get(key) !== master || sentinel.isAvailable(nodeId)) return;
    // Without a new master, this node may be the one that is cut off, so it must not send clients anywhere.
    if (next === undefined) return void this.watched.delete(key);
    const nowMs = this.env.monotonicMs();
    if (master.downAtMs === undefined && !sentinel.isReachable(nodeId)) {
      master.downAtMs = nowMs;
      this.publish(DOWN_TOPIC, table, (name) => `master ${name} ${address}`);
    }
    if (!master.isSwitched) {
      if (!sentinel.isConnected(nodeId) && nowMs - master.downAtMs! < RECONNECT_WAIT_MS) return;
      master.isSwitched = true;
      this.publish(SWITCH_MASTER_TOPIC, table, (name) => `${name} ${address} ${next.host} ${next.port}`);
    }
    if (master.downAtMs !== undefined) this.watched.delete(key);
  }

  private sampleMasters(): void {
    const { sentinel } = this.node;
    const nowMs = this.env.monotonicMs();
    if (nowMs - this.sampledAtMs < SAMPLE_INTERVAL_MS) return;
    const isListening = ({ subscriptions: { topics } }: Audience): boolean =>
      topics.matches(SWITCH_MASTER_TOPIC) || topics.matches(DOWN_TOPIC);
    if (!this.audiences.some(isListening)) return;
    this.sampledAtMs = nowMs;
    for (const table of sentinel.masterNames()) void sentinel.findMaster(table);
  }

  private watch(table: string, nodeId: number): void {
    const key = watchKey(table, nodeId);
    if (this.watched.has(key)) return;
    const topology = this.node.topology();
    for (const [otherKey, other] of this.watched)
      if (topology.table(other.table) === undefined) this.watched.delete(otherKey);
    const { host, respPort } = topology.node(nodeId)!;
    this.watched.set(key, { table, nodeId, address: `${host} ${respPort}`, isSwitched: false });
  }

  private publish(topic: Topic, table: string, messageFor: (name: string) => string): void {
    for (const audience of this.audiences)
      for (const name of audience.namesOf(table))
        audience.subscriptions.announce(topic, Buffer.from(messageFor(name)));
  }
}

function watchKey(table: string, nodeId: number): string {
  return `${nodeId} ${table}`;
}
