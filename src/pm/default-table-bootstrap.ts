/**
 * Creates the default table of a new cluster once enough nodes are alive. No client can be served until then,
 * so the reason for waiting is shown in the log, in `talus status`, and in each node's `/readyz`.
 *
 * If several nodes bootstrap a cluster together, creation also waits until the metadata slot of the placement
 * manager (PM) has all its replicas. A cluster that reports ready must survive the loss of any one node.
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
  /** The number of nodes that must be alive before the table is created. */
  readonly nodes: number;
  readonly table: TableDefaults;
  /** Returns the metadata, or undefined while this PM is unable to change it. */
  state(): State | undefined;
  create(desired: NewTable): Promise<State>;
  /** Sets the configured password on the default table. */
  setPassword(password: string): Promise<void>;
}

export class DefaultTableBootstrap {
  private isCreating = false;
  private notice = '';
  /** The error from the last failed attempt to create the table. */
  private failure: string | undefined;

  constructor(private readonly options: DefaultTableBootstrapOptions) {}

  /**
   * Creates the table or sets its password, if that has not been done yet. Called on every tick and for every
   * new node session.
   */
  advance(): void {
    const state = this.options.state();
    if (state === undefined) return;
    this.announce(this.risks(state)[0]?.text ?? '');
    const { password } = this.options.table;
    if (findTable(state, DEFAULT_TABLE_NAME) === undefined) void this.tryCreate(state);
    else if (password !== undefined) void this.options.setPassword(password);
  }

  /**
   * Returns a risk (a warning in `talus status`) that explains why the default table does not exist yet, or
   * an empty list once it exists.
   */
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

  /**
   * Describes the condition that must be met before the table is created. Returns undefined if all conditions
   * are met.
   */
  private unmetCondition(state: State): string | undefined {
    const { nodeRegistry, nodes } = this.options;
    const alive = state.nodes.filter(({ nodeId }) => nodeRegistry.isAlive(nodeId)).length;
    // The built-in PM has no `bootstrap-nodes` setting. It waits for the nodes listed in `pm` instead (see
    // `pm/built-in.ts`).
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
