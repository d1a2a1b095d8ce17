/**
 * The ACL users (ACL SETUSER). Users apply to the whole cluster, so they are stored in the topology, the
 * cluster metadata that the placement manager publishes to all nodes under an increasing epoch. This file
 * looks up their passwords and permissions in this node's topology, and sends changes to the placement
 * manager.
 */
import { createHash, timingSafeEqual } from 'node:crypto';
import { DEFAULT_TABLE_ID, type PlacementClient, type UserInfo } from '../../../cluster/topology.js';
import { Permissions } from '../../../commands/acl/permissions.js';
import { formatSelectors, parseUser, type User } from '../../../commands/acl/user.js';
import { CommandError } from '../../../commands/core/command-spec.js';
import { commandRegistry } from '../../../commands/core/command-table.js';
import type { UsersView } from '../../../commands/server/node-admin.js';
import type { Router } from '../../routing/router.js';
import { notYetReceived, throwRequestFailure } from '../../topology/metadata-errors.js';
import type { TopologyView } from '../../topology/topology-view.js';
import type { ClientRegistry } from '../client-registry.js';

export interface UsersDeps {
  topology(): TopologyView;
  readonly placement: Pick<PlacementClient, 'changeUser'> | undefined;
  readonly view: { readonly clients: ClientRegistry };
  /** Undefined only while `placement` is undefined too. */
  readonly router: Pick<Router, 'env'> | undefined;
}

interface ParsedUser extends User {
  readonly info: UserInfo;
  readonly permissions: Permissions;
}

const NO_USERS: ReadonlyMap<string, UserInfo> = new Map();
/**
 * How long to wait for the new topology after the placement manager has replied. The two arrive separately.
 */
const TOPOLOGY_TIMEOUT_MS = 5000;
/** Maximum attempts at a change that conflicts with concurrent changes to the same user. */
const ATTEMPTS_MAX = 10;

export class Users implements UsersView {
  /** Parsed users by name, filled on first use. */
  private readonly parsedUsers = new Map<string, ParsedUser>();
  private readonly topologyWaiters = new Set<() => void>();

  constructor(private readonly deps: UsersDeps) {}

  get all(): ReadonlyMap<string, UserInfo> {
    return this.deps.topology().users ?? NO_USERS;
  }

  get defaultUserHasPassword(): boolean {
    return this.deps.topology().tableById(DEFAULT_TABLE_ID)?.passwordHash !== undefined;
  }

  get isDefaultOn(): boolean {
    return this.get('default')?.isEnabled !== false;
  }

  get isDefaultRestricted(): boolean {
    const user = this.get('default');
    return user !== undefined && formatSelectors(user) !== '~* &* +@all';
  }

  get(name: string): ParsedUser | undefined {
    const info = this.deps.topology().users?.get(name);
    const cached = this.parsedUsers.get(name);
    if (info === undefined || cached?.info === info) return info && cached;
    const user = parseUser(info);
    const parsed = { ...user, info, permissions: new Permissions(name, user, commandRegistry) };
    this.parsedUsers.set(name, parsed);
    return parsed;
  }

  /**
   * Returns whether an ACL user may log in with this password. Table passwords are checked in
   * node/clients/auth/password-verifier.ts.
   */
  checkPassword({ isEnabled, isNoPass, passwords }: User, password: Buffer): boolean {
    const digest = createHash('sha256').update(password).digest();
    const isValid = passwords.filter((hash) => timingSafeEqual(Buffer.from(hash, 'hex'), digest)).length > 0;
    return isEnabled && (isNoPass || isValid);
  }

  async change(name: string, edit: (before: UserInfo | undefined) => UserInfo | undefined): Promise<void> {
    const { placement } = this.deps;
    if (placement === undefined) throw new CommandError('ERR the node is starting; nothing was changed');
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const before = this.all.get(name);
      const after = edit(before);
      if (before === after) return;
      const result = await placement.changeUser({ name, before, after }).catch(throwRequestFailure);
      const isReceived = await this.waitForEpoch(result.epoch);
      if (result.isDone && !isReceived) throw notYetReceived('user');
      if (result.isDone) return;
      if (!isReceived)
        throw new CommandError("ERR this node's copy of the user is out of date; nothing was changed");
    }
    throw new CommandError('ERR too many concurrent changes to this user; nothing was changed');
  }

  /**
   * Must be called when a new topology arrives. Resumes the changes that are waiting for it, and closes the
   * connections of deleted users.
   */
  topologyChanged(): void {
    for (const name of this.parsedUsers.keys()) if (!this.all.has(name)) this.parsedUsers.delete(name);
    for (const check of this.topologyWaiters) check();
    this.deps.view.clients.closeUnauthorized();
  }

  /** Resolves with false on a timeout. */
  private waitForEpoch(epoch: number): Promise<boolean> {
    if (this.deps.topology().epoch >= epoch) return Promise.resolve(true);
    return new Promise((resolve) => {
      const end = (isReceived: boolean): void => {
        timer.cancel();
        this.topologyWaiters.delete(check);
        resolve(isReceived);
      };
      const check = (): void => {
        if (this.deps.topology().epoch >= epoch) end(true);
      };
      const timer = this.deps.router!.env.after(TOPOLOGY_TIMEOUT_MS, () => end(false));
      this.topologyWaiters.add(check);
    });
  }
}
