/**
 * Stores the ACL users that operators create with `ACL SETUSER`, in addition to the implicit owner of each
 * table. Users are part of the metadata of the placement manager (PM), and are published with the topology.
 *
 * The nodes interpret the ACL rules. PM only ensures that concurrent changes are not lost, and that user names
 * are unique.
 */
import type { UserChange, UserInfo } from '../cluster/topology.js';
import type { Log } from '../runtime/env.js';
import type { Catalog } from './catalog.js';
import { PmError } from './errors.js';
import { type Change, DEFAULT_TABLE_NAME, findTable, type State } from './model.js';

/** These limits exist because all users are stored in one record and sent with every full topology. */
const USERS_MAX = 1000;
const RULES_BYTES_MAX = 512 * 1024;

export class Users {
  constructor(
    private readonly catalog: Catalog,
    private readonly log: Log,
  ) {}

  /**
   * Applies a compare-and-set change to one user. `isDone` is false if the user has changed since the caller
   * read it.
   */
  async change(request: UserChange): Promise<{ readonly state: State; readonly isDone: boolean }> {
    let isDone = false;
    const state = await this.catalog.commit((current) => {
      const change = planUserChange(current, request);
      isDone = change !== undefined;
      return change;
    });
    const { name, before, after } = request;
    const what = after === undefined ? 'removed' : before === undefined ? 'made' : 'changed';
    if (isDone) this.log.info('user changed', { name, what });
    return { state, isDone };
  }

  async drop(name: string): Promise<void> {
    await this.catalog.commit(({ users }) => {
      const others = users.filter((user) => user.name !== name);
      if (others.length < users.length) return { users: others };
      throw new PmError('NOT_FOUND', `ACL user ${JSON.stringify(name)} does not exist`);
    });
    this.log.info('user changed', { name, what: 'removed' });
  }
}

/** Returns the metadata change, or undefined if the user has changed since the caller read it. */
function planUserChange(state: State, { name, before, after }: UserChange): Change | undefined {
  const existing = state.users.find((user) => user.name === name);
  if (!usersEqual(existing, before)) return undefined;
  const others = state.users.filter((user) => user !== existing);
  if (after === undefined) return { users: others };
  const users = [...others, { ...after, name }].sort((a, b) => (a.name < b.name ? -1 : 1));
  validateUsers(state, name, users);
  return { users };
}

function validateUsers(state: State, name: string, users: readonly UserInfo[]): void {
  if (name !== DEFAULT_TABLE_NAME && findTable(state, name) !== undefined)
    throw preconditionError(`the user name ${name} is reserved for the owner of table ${name}`);
  if (users.length > USERS_MAX)
    throw preconditionError(`the limit of ${USERS_MAX} ACL users has been reached`);
  const bytes = users.reduce((sum, { rules }) => sum + Buffer.byteLength(rules), 0);
  if (bytes > RULES_BYTES_MAX)
    throw preconditionError(`the ACL rules of all users would exceed the limit of ${RULES_BYTES_MAX} bytes`);
}

function preconditionError(reason: string): PmError {
  return new PmError('FAILED_PRECONDITION', reason);
}

function usersEqual(a: UserInfo | undefined, b: UserInfo | undefined): boolean {
  return a?.rules === b?.rules && a?.tables?.join() === b?.tables?.join();
}
