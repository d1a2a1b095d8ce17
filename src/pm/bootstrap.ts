/**
 * Makes table `default` once enough nodes are alive. Until then no client can be served, and the reason is shown in the log, in status, and in
 * /readyz of each node.
 *
 * Nodes that found a cluster together also wait until the manager's slot has all its replicas: a cluster that reports ready must survive the loss of
 * any one node.
 */
import type { Env } from '../env.js';
import { lacksManagerCopies } from './manager-copies.js';
import { DEFAULT_TABLE_NAME, type State, tableNamed } from './model.js';
import type { NodeRegistry, NodeSession } from './node-registry.js';
import { waitingForNodes } from './risks.js';
import type { TableDefaults } from './tables.js';
import type { NewTable } from './validate.js';

export interface BootstrapParts {
  readonly env: Env;
  readonly nodeRegistry: NodeRegistry;
  /** Nodes that must be alive before the table is made. */
  readonly nodes: number;
  readonly table: TableDefaults;
  /** Undefined while this PM can't change anything. */
  state(): State | undefined;
  create(desired: NewTable): Promise<State>;
  /** Gives table default the configured password. */
  obey(password: string): Promise<void>;
}

export class Bootstrap {
  private busy = false;
  private notice = '';

  constructor(private readonly parts: BootstrapParts) {}

  /** Called by each tick and for each new session: makes the table, or sets its password, if that is still to be done. */
  look(): void {
    const state = this.parts.state();
    if (state === undefined) return;
    this.announce(waitingForNodes(state, this.parts.nodeRegistry, this.parts.nodes)[0]?.text ?? '');
    const { password } = this.parts.table;
    if (tableNamed(state, DEFAULT_TABLE_NAME) === undefined) void this.make(state);
    else if (password !== undefined) void this.parts.obey(password);
  }

  /** Sends the current notice to a node that has just connected. */
  sendNoticeTo(session: NodeSession): void {
    if (this.notice !== '') session.sendNotice(this.notice);
  }

  private announce(text: string): void {
    if (text === this.notice) return;
    this.notice = text;
    if (text !== '') this.parts.env.log.info('waiting', { what: text });
    for (const session of this.parts.nodeRegistry.sessions()) session.sendNotice(text);
  }

  private async make(state: State): Promise<void> {
    const { env, nodeRegistry, nodes, table, create } = this.parts;
    const alive = state.nodes.filter(({ nodeId }) => nodeRegistry.isAlive(nodeId));
    if (this.busy || alive.length < nodes) return;
    if (nodes > 1 && lacksManagerCopies(state, nodeRegistry)) return;
    this.busy = true;
    try {
      await create({ ...table, name: DEFAULT_TABLE_NAME, mode: 'quorum' });
    } catch (error) {
      env.log.warn('table default not created yet', { why: String(error) });
    } finally {
      this.busy = false;
    }
  }
}
