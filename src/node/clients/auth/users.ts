/** The users made by ACL SETUSER, as the topology lists them: their passwords, their rights, and changes to them. */
import { createHash, timingSafeEqual } from 'node:crypto';
import { DEFAULT_TABLE_ID, type PlacementClient, type UserInfo } from '../../../cluster/topology.js';
import { Permissions } from '../../../commands/acl/permissions.js';
import { type User, userOf } from '../../../commands/acl/user.js';
import { CommandError } from '../../../commands/core/command-spec.js';
import { catalogue } from '../../../commands/core/command-table.js';
import type { UsersView } from '../../../commands/server/node-admin.js';
import type { Router } from '../../routing/router.js';
import type { TopologyView } from '../../topology/topology-view.js';
import type { Clients } from '../client-registry.js';

export interface UsersHost {
  topology(): TopologyView;
  readonly placement: Pick<PlacementClient, 'changeUser'> | undefined;
  readonly view: { readonly clients: Clients };
  /** Undefined only while `placement` is undefined too. */
  readonly router: Pick<Router, 'env'> | undefined;
}

interface KnownUser extends User {
  readonly info: UserInfo;
  readonly permissions: Permissions;
}

const NO_USERS: ReadonlyMap<string, UserInfo> = new Map();
/** How long to wait for the new topology after the placement manager's answer; the two arrive separately. */
const TOPOLOGY_TIMEOUT_MS = 5000;
/** Attempts at a change that conflicts with concurrent changes to the same user. */
const ATTEMPTS_MAX = 10;

export class Users implements UsersView {
  /** Parsed users by name, filled on first use. */
  private readonly known = new Map<string, KnownUser>();
  private readonly waiting = new Set<() => void>();

  constructor(private readonly host: UsersHost) {}

  get all(): ReadonlyMap<string, UserInfo> {
    return this.host.topology().users ?? NO_USERS;
  }

  get isDefaultGuarded(): boolean {
    return this.host.topology().tableById(DEFAULT_TABLE_ID)?.passwordHash !== undefined;
  }

  get isDefaultOn(): boolean {
    return this.get('default')?.isOn !== false;
  }

  get(name: string): KnownUser | undefined {
    const info = this.host.topology().users?.get(name);
    const known = this.known.get(name);
    if (info === undefined || known?.info === info) return info && known;
    const user = userOf(info);
    const worked = { ...user, info, permissions: new Permissions(name, user, catalogue) };
    this.known.set(name, worked);
    return worked;
  }

  /** Whether an ACL user may log in with this password. Tables' passwords are checked in password-verifier.ts. */
  admits({ isOn, needsNone, passwords }: User, password: Buffer): boolean {
    const shown = createHash('sha256').update(password).digest();
    const isRight = passwords.filter((hash) => timingSafeEqual(Buffer.from(hash, 'hex'), shown)).length > 0;
    return isOn && (needsNone || isRight);
  }

  async change(name: string, edit: (before: UserInfo | undefined) => UserInfo | undefined): Promise<void> {
    const { placement } = this.host;
    if (placement === undefined) throw new CommandError('ERR nothing was changed: the node is starting');
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const before = this.all.get(name);
      const after = edit(before);
      if (before === after) return;
      const done = await placement.changeUser({ name, before, after }).catch((why: Error) => {
        throw new CommandError(`ERR the placement manager says: ${why.message}`);
      });
      await this.learned(done.epoch);
      if (done.isDone) return;
    }
    throw new CommandError('ERR nothing was changed: others change this user all the time');
  }

  /** To be called when a new topology has arrived: resumes the changes that wait for it, and closes the connections of deleted users. */
  topologyChanged(): void {
    for (const name of this.known.keys()) if (!this.all.has(name)) this.known.delete(name);
    for (const check of this.waiting) check();
    this.host.view.clients.closeUnauthorized();
  }

  private learned(epoch: number): Promise<void> {
    if (this.host.topology().epoch >= epoch) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const end = (settle: () => void): void => {
        timer.cancel();
        this.waiting.delete(check);
        settle();
      };
      const check = (): void => {
        if (this.host.topology().epoch >= epoch) end(resolve);
      };
      const late = new CommandError('ERR it is changed, and this node has not heard of it yet');
      const timer = this.host.router!.env.after(TOPOLOGY_TIMEOUT_MS, () => end(() => reject(late)));
      this.waiting.add(check);
    });
  }
}
