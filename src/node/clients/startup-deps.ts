/**
 * The SessionHost that stands in for the node while its data is being opened, and delegates to it afterwards.
 *
 * Until the data is open, the commands that Redis answers while loading (flag `loading`) work, and the others get LOADING: clients send HELLO,
 * authenticate and select their table as soon as they are connected, and some give up for good when that fails. Which tables need a password is
 * known from the topology that the node kept when it last ran.
 */

import type { Topology } from '../../cluster/topology.js';
import { CommandError } from '../../commands/core/command-spec.js';
import type { Env } from '../../runtime/env.js';
import type { Channels } from '../pubsub/pubsub.js';
import { LOADING } from '../routing/error-replies.js';
import type { Leaders } from '../routing/leader-cache.js';
import type { Router } from '../routing/router.js';
import { TopologyView } from '../topology/topology-view.js';
import { Access } from './auth/password-verifier.js';
import { Users } from './auth/users.js';
import type { SharedScripts } from './script-manager.js';
import type { SessionHost } from './session.js';
import type { ServingView } from './session-deps.js';

export class EarlyHost implements SessionHost {
  readonly access = new Access();
  /** The real node, once its data is open. */
  node: SessionHost | undefined;
  private readonly kept: TopologyView;
  private readonly keptUsers: Users;

  constructor(
    private readonly env: Env,
    readonly view: ServingView,
    kept: Topology | undefined,
    /** How many numbered databases there may be. */
    private readonly databaseCount: number,
  ) {
    this.kept = kept === undefined ? TopologyView.empty : new TopologyView(kept);
    this.keptUsers = new Users({ topology: () => this.kept, placement: undefined, view, router: undefined });
  }

  get isLoading(): boolean {
    return this.node === undefined;
  }

  get databases(): SessionHost['databases'] {
    const open = (): Promise<void> => Promise.reject(new Error('the node is starting'));
    return this.node?.databases ?? { count: this.databaseCount, open };
  }

  get users(): Users {
    return this.node?.users ?? this.keptUsers;
  }

  get router(): Router {
    return this.opened.router;
  }

  get scripts(): SharedScripts {
    return this.opened.scripts;
  }

  get leaders(): Leaders {
    return this.opened.leaders;
  }

  get channels(): Channels {
    return this.opened.channels;
  }

  get nodeId(): number {
    return this.node?.nodeId ?? 0;
  }

  get incarnation(): string {
    return this.opened.incarnation;
  }

  topology(): TopologyView {
    return this.node?.topology() ?? this.kept;
  }

  members(groupId: number): readonly number[] {
    return this.opened.members(groupId);
  }

  isReachable(nodeId: number): boolean {
    return this.opened.isReachable(nodeId);
  }

  wallMs(): number {
    return this.env.wallMs();
  }

  monotonicMs(): number {
    return this.env.monotonicMs();
  }

  /** The real node. A command that needs it before it is open is answered LOADING, even one with the flag `loading`. */
  private get opened(): SessionHost {
    if (this.node === undefined) throw new CommandError(LOADING.text);
    return this.node;
  }
}
