/**
 * The `SessionDeps` that client sessions use while the node is loading its data. Once loading has finished,
 * it delegates to the node.
 *
 * During loading, the commands with the Redis flag `loading` work and all others fail with LOADING. This
 * matters because clients send HELLO, authenticate and select a table as soon as they connect, and some give
 * up permanently if that fails. The topology stored by the node's previous run determines which tables
 * require a password.
 */

import type { Topology } from '../../cluster/topology.js';
import { CommandError } from '../../commands/core/command-spec.js';
import type { Env } from '../../runtime/env.js';
import type { PubSub } from '../pubsub/pubsub.js';
import { LOADING } from '../routing/error-replies.js';
import type { LeaderCache } from '../routing/leader-cache.js';
import type { Router } from '../routing/router.js';
import { TopologyView } from '../topology/topology-view.js';
import { PasswordVerifier } from './auth/password-verifier.js';
import { Users } from './auth/users.js';
import type { ScriptManager } from './script-manager.js';
import { LOADING_SENTINEL } from './sentinel/master-locator.js';
import type { SessionDeps } from './session.js';
import type { NodeServices } from './session-deps.js';

export class StartupSessionDeps implements Required<SessionDeps> {
  readonly passwordVerifier = new PasswordVerifier();
  private openedNode: SessionDeps | undefined;
  private readonly loaded = Promise.withResolvers<void>();
  private readonly storedTopology: TopologyView;
  private readonly storedUsers: Users;

  constructor(
    private readonly env: Env,
    readonly view: NodeServices,
    storedTopology: Topology | undefined,
    /** Maximum number of numbered databases. */
    private readonly databaseCount: number,
  ) {
    this.storedTopology =
      storedTopology === undefined ? TopologyView.empty : new TopologyView(storedTopology);
    this.storedUsers = new Users({
      topology: () => this.storedTopology,
      placement: undefined,
      view,
      router: undefined,
    });
  }

  /** The node, once it has loaded its data. */
  get node(): SessionDeps | undefined {
    return this.openedNode;
  }

  set node(node: SessionDeps) {
    this.openedNode = node;
    this.loaded.resolve();
  }

  get loading(): Promise<void> | undefined {
    return this.isLoading ? this.loaded.promise : undefined;
  }

  get isLoading(): boolean {
    return this.node === undefined;
  }

  get databases(): SessionDeps['databases'] {
    const open = (): Promise<void> => Promise.reject(new Error('the node is starting'));
    return this.node?.databases ?? { count: this.databaseCount, open };
  }

  get users(): Users {
    return this.node?.users ?? this.storedUsers;
  }

  get router(): Router {
    return this.loadedNode.router;
  }

  get scripts(): ScriptManager {
    return this.loadedNode.scripts;
  }

  get leaders(): LeaderCache {
    return this.loadedNode.leaders;
  }

  get pubsub(): PubSub {
    return this.loadedNode.pubsub;
  }

  get sentinel(): SessionDeps['sentinel'] {
    return this.node?.sentinel ?? LOADING_SENTINEL;
  }

  get distTxns() {
    return this.node?.distTxns;
  }

  get longScripts(): SessionDeps['longScripts'] {
    return this.node?.longScripts;
  }

  get search(): SessionDeps['search'] {
    return this.node?.search;
  }

  get sizeLimits(): SessionDeps['sizeLimits'] {
    return this.node?.sizeLimits;
  }

  get nodeId(): number {
    return this.node?.nodeId ?? 0;
  }

  get incarnation(): string {
    return this.loadedNode.incarnation;
  }

  topology(): TopologyView {
    return this.node?.topology() ?? this.storedTopology;
  }

  members(groupId: number): readonly number[] {
    return this.loadedNode.members(groupId);
  }

  isReachable(nodeId: number): boolean {
    return this.loadedNode.isReachable(nodeId);
  }

  wallMs(): number {
    return this.env.wallMs();
  }

  monotonicMs(): number {
    return this.env.monotonicMs();
  }

  /**
   * Returns the node, or throws LOADING if it has not loaded its data yet. Even a command with the
   * flag `loading` gets this error if it needs the node.
   */
  private get loadedNode(): SessionDeps {
    if (this.node === undefined) throw new CommandError(LOADING.text);
    return this.node;
  }
}
