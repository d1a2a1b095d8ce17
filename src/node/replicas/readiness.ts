/**
 * Whether this node should get new clients, and if not, what it waits for: for /readyz, and for the log (node/stats/readiness-log.ts).
 *
 * It is not ready while it would refuse every command: before it has an identity, before there is a table, and when it has known no leader at all for
 * as long as clients wait for one. Elections are shorter, so a load balancer doesn't notice them. One slot without a leader does not make a node
 * unready: no other node could serve that slot, and if all nodes became unready, the balancer would be left without any. Only a node that has
 * just started waits for all of its slots, for a limited time.
 *
 * A leader counts only if this node reaches it. The node is also not ready while it is partitioned from a node that still leads slots, because
 * then other nodes can serve keys that this one cannot.
 */
import { userTables } from '../../cluster/manager-table.js';
import type { PlacementClient } from '../../cluster/topology.js';
import type { NodeSettings } from '../config/settings.js';
import type { Leaders } from '../routing/leader-cache.js';
import { isHeld } from '../topology/members.js';
import type { GroupPlace, TopologyView } from '../topology/topology-view.js';
import type { Replicas } from './replicas.js';

export interface ReadinessHost {
  readonly stopping: boolean;
  readonly nodeId: number;
  readonly replicas: Pick<Replicas, 'get'>;
  readonly leaders: Pick<Leaders, 'of' | 'whenKnown' | 'stopWaiting'>;
  readonly placement: Pick<PlacementClient, 'trouble'> | undefined;
  readonly settings: { readonly router: Pick<NodeSettings['router'], 'noLeaderTimeoutMs'> };
  /** Unreachable peers that still lead slots, according to other nodes. */
  readonly health?: { readonly partitionedLeaderNodeIds: readonly number[] };
  topology(): TopologyView;
  monotonicMs(): number;
  isReachable(nodeId: number): boolean;
  /** Nodes that have a replica of the group, or will have one soon. */
  members(groupId: number): readonly number[];
}

/** A slot without a leader for this long after a start is assumed to have lost its majority. */
const FIRST_ELECTIONS_MS = 10_000;

export class Readiness {
  private hasBeenReady = false;
  /** When the node first knew a leader of any slot after its start. */
  private partlyLedSinceMs: number | undefined;
  private leaderlessSinceMs: number | undefined;
  /** The group whose leader is asked for: a node without replicas learns of no leader unless it asks. */
  private asked: number | undefined;
  private readonly heard = (): void => {};
  /** What the whole cluster waits for, as the placement manager reports it; empty: nothing. */
  private notice = '';

  constructor(private readonly host: ReadinessHost) {}

  setNotice(notice: string): void {
    this.notice = notice;
  }

  /** Records that the node has been ready, and when it lost its last leader. Called whenever a slot changes, not only for /readyz. */
  update(): void {
    const view = this.host.topology();
    // `reasons` is avoided here: during a start it would describe all waiting slots again each time that one gets a leader.
    for (const _ of this.held(view)) return void (this.beforeSlots(view) ?? this.isServed(view));
  }

  /** Why the node should get no new clients; empty: it should. */
  reasons(): readonly string[] {
    const view = this.host.topology();
    const why = this.beforeSlots(view);
    if (why !== undefined) return [why];
    const trouble = this.trouble();
    if (!this.isServed(view)) return [`${this.waitsFor(view, this.leaderless(view))}${trouble}`];
    return (this.host.health?.partitionedLeaderNodeIds ?? []).map(
      (nodeId) => `${describeNode(view, nodeId)} leads slots, and this node cannot reach it`,
    );
  }

  private trouble(): string {
    const { placement } = this.host;
    return placement?.trouble ? `: ${placement.trouble}` : '';
  }

  /** What the node waits for before its slots matter; undefined: nothing. */
  private beforeSlots(view: TopologyView): string | undefined {
    const { stopping, nodeId } = this.host;
    if (stopping) return 'the node is stopping';
    if (nodeId === 0) return `not registered with a placement manager yet${this.trouble()}`;
    if (view.isUnknown) return `no topology yet${this.trouble()}`;
    if (userTables(view.topology.tables).length === 0)
      return `there is no table yet${this.notice && `: ${this.notice}`}`;
    return undefined;
  }

  private isServed(view: TopologyView): boolean {
    const nowMs = this.host.monotonicMs();
    if (!this.knowsLeader(view)) {
      this.leaderlessSinceMs ??= nowMs;
      const isElection = nowMs - this.leaderlessSinceMs < this.host.settings.router.noLeaderTimeoutMs;
      return this.hasBeenReady && isElection;
    }
    this.leaderlessSinceMs = undefined;
    if (this.hasBeenReady) return true;
    this.partlyLedSinceMs ??= nowMs;
    this.hasBeenReady = this.isWhollyLed(view) || nowMs - this.partlyLedSinceMs >= FIRST_ELECTIONS_MS;
    return this.hasBeenReady;
  }

  /** Whether any group has a known leader. Stops at the first, as it is called whenever a slot changes. */
  private knowsLeader(view: TopologyView): boolean {
    let holdsAny = false;
    for (const { group } of this.held(view)) {
      if (this.isLed(group.groupId)) return true;
      holdsAny = true;
    }
    return !holdsAny && this.knowsLeaderElsewhere(view);
  }

  private knowsLeaderElsewhere(view: TopologyView): boolean {
    const groupIds = [...view.groups()].map(({ group }) => group.groupId);
    const isKnown = groupIds.some((groupId) => this.isLed(groupId));
    const { leaders } = this.host;
    if (this.asked !== undefined) leaders.stopWaiting(this.asked, this.heard);
    // Ask about another group each time: the last one may have no leader.
    this.asked = isKnown ? undefined : groupIds[(groupIds.indexOf(this.asked ?? -1) + 1) % groupIds.length];
    if (this.asked !== undefined) leaders.whenKnown(this.asked, this.heard);
    return isKnown;
  }

  private *held(view: TopologyView): Iterable<GroupPlace> {
    const { nodeId, replicas } = this.host;
    for (const place of view.placesOn(nodeId))
      if (isHeld(place.group, nodeId, replicas.get(place.group.groupId))) yield place;
  }

  private isLed(groupId: number): boolean {
    // The cache still names a leader that has stepped down, until another one is elected. The local replica knows better.
    if (this.host.replicas.get(groupId)?.leaderNodeId === 0) return false;
    const leader = this.host.leaders.of(groupId)?.nodeId;
    return leader !== undefined && (leader === this.host.nodeId || this.host.isReachable(leader));
  }

  /** Whether all slots held here have a known leader. */
  private isWhollyLed(view: TopologyView): boolean {
    for (const { group } of this.held(view)) if (!this.isLed(group.groupId)) return false;
    return true;
  }

  private leaderless(view: TopologyView): readonly GroupPlace[] {
    return [...this.held(view)].filter(({ group }) => !this.isLed(group.groupId));
  }

  /** What the slots without a leader wait for. Nodes that can't be reached are named. */
  private waitsFor(view: TopologyView, leaderless: readonly GroupPlace[]): string {
    const { host } = this;
    const members = new Set(leaderless.flatMap(({ group }) => host.members(group.groupId)));
    const away = [...members]
      .filter((nodeId) => nodeId !== host.nodeId && !host.isReachable(nodeId))
      .sort((a, b) => a - b);
    const named = away.map((nodeId) => describeNode(view, nodeId));
    const why = named.length === 0 ? '' : `; not reached: ${named.join(', ')}`;
    const slots = leaderless.length === 0 ? 'no slot has a' : `${leaderless.length} slots have no`;
    return `${slots} leader that this node knows${why}`;
  }

  /** What this node's slots wait for, also while others are served; empty: nothing. */
  waiting(): string {
    const view = this.host.topology();
    const leaderless = this.leaderless(view);
    return this.reasons()[0] ?? (leaderless.length > 0 ? this.waitsFor(view, leaderless) : '');
  }
}

function describeNode(view: TopologyView, nodeId: number): string {
  const node = view.node(nodeId);
  return node === undefined ? `node ${nodeId}` : `${node.name} (${node.host}:${node.peerPort})`;
}
