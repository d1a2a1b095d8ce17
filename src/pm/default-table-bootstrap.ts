/**
 * Makes table `default` once enough nodes are alive. Until then no client can be served, and the reason is shown in the log, in status, and in
 * /readyz of each node.
 *
 * Nodes that found a cluster together also wait until the manager's slot has all its replicas: a cluster that reports ready must survive the loss of
 * any one node.
 */
import { isManagerTable } from '../cluster/manager-table.js';
import type { Env } from '../runtime/env.js';
import type { Risk } from './health/risks.js';
import { DEFAULT_TABLE_NAME, findTable, type State } from './model.js';
import type { NodeRegistry, NodeSession } from './nodes/registry.js';
import { isMetadataUnderReplicated } from './replicas/metadata-replicas.js';
import type { TableDefaults } from './tables.js';
import type { NewTable } from './validate.js';

export interface DefaultTableBootstrapOptions {
  readonly env: Env;
  readonly nodeRegistry: NodeRegistry;
  /** Nodes that must be alive before the table is made. */
  readonly nodes: number;
  readonly table: TableDefaults;
  /** Undefined while this PM can't change anything. */
  state(): State | undefined;
  create(desired: NewTable): Promise<State>;
  /** Gives table default the configured password. */
  setPassword(password: string): Promise<void>;
}

export class DefaultTableBootstrap {
  private isCreating = false;
  private notice = '';
  /** Why the last attempt to make the table failed. */
  private failure: string | undefined;

  constructor(private readonly options: DefaultTableBootstrapOptions) {}

  /** Called by each tick and for each new session: makes the table, or sets its password, if that is still to be done. */
  advance(): void {
    const state = this.options.state();
    if (state === undefined) return;
    this.announce(this.risks(state)[0]?.text ?? '');
    const { password } = this.options.table;
    if (findTable(state, DEFAULT_TABLE_NAME) === undefined) void this.tryCreate(state);
    else if (password !== undefined) void this.options.setPassword(password);
  }

  /** The risk that table default doesn't exist yet, with the reason. Empty once it does. */
  risks(state: State): readonly Risk[] {
    if (findTable(state, DEFAULT_TABLE_NAME) !== undefined) return [];
    const unmetCondition = this.unmetCondition(state);
    const attempt =
      this.failure === undefined ? 'is being created' : `could not be created yet: ${this.failure}`;
    const text = unmetCondition === undefined ? attempt : `will be created when ${unmetCondition}`;
    return [{ kind: 'no-table', text: `the default table ${text}` }];
  }

  /** Sends the current notice to a node that has just connected. */
  sendNoticeTo(session: NodeSession): void {
    if (this.notice !== '') session.sendNotice(this.notice);
  }

  private announce(text: string): void {
    if (text === this.notice) return;
    this.notice = text;
    if (text !== '') this.options.env.log.info('waiting', { what: text });
    for (const session of this.options.nodeRegistry.sessions()) session.sendNotice(text);
  }

  /** The condition that must hold before the table is made; undefined if none is left. */
  private unmetCondition(state: State): string | undefined {
    const { nodeRegistry, nodes } = this.options;
    const alive = state.nodes.filter(({ nodeId }) => nodeRegistry.isAlive(nodeId)).length;
    // Nodes that carry the manager have no setting `bootstrap-nodes` (built-in.ts).
    const setting = state.tables.some(isManagerTable)
      ? 'the nodes listed in the pm setting'
      : 'bootstrap-nodes';
    if (alive < nodes) return `enough nodes have joined: ${alive} of ${nodes} so far (see ${setting})`;
    const lacksReplicas = nodes > 1 && isMetadataUnderReplicated(state, nodeRegistry);
    return lacksReplicas
      ? "the placement manager's metadata has been replicated to the other nodes"
      : undefined;
  }

  private async tryCreate(state: State): Promise<void> {
    const { env, table, create } = this.options;
    if (this.isCreating || this.unmetCondition(state) !== undefined) return;
    this.isCreating = true;
    try {
      await create({ ...table, name: DEFAULT_TABLE_NAME, mode: 'quorum' });
    } catch (error) {
      this.failure = error instanceof Error ? error.message : String(error);
      env.log.warn('failed to create the default table; will retry', { why: String(error) });
    } finally {
      this.isCreating = false;
    }
  }
}
