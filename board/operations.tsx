/**
 * The Operations page: running and finished operations, and the actions on nodes, tables and the cluster.
 */
import { useState } from 'preact/hooks';
import type { NodeRow, Overview, TableRow } from '../src/pm/dashboard/wire.js';
import { activate, cancel, drain, rebalance, remove, replace } from './actions.js';
import type { Action, OpenDialog } from './dialog.js';
import { NodeState } from './overview.js';
import { Operation, Panel, Table } from './parts.js';
import { createTable, dropOldPassword, dropTable, setPassword, setReplicas } from './table-actions.js';
import { formatBytes, formatInteger, plural } from './words.js';

interface Props {
  readonly overview: Overview;
  readonly openDialog: OpenDialog;
}

export function OperationsPage({ overview, openDialog }: Props) {
  const running = overview.operations.filter(({ state }) => state === 'running');
  const finished = overview.operations.filter(({ state }) => state !== 'running');
  return (
    <>
      <Panel title="Running" aside={<Rebalance openDialog={openDialog} />}>
        {running.length === 0 && <p class="empty">No operations are running.</p>}
        {running.map((operation) => (
          <Operation key={operation.id} operation={operation}>
            <ActionButton action={() => cancel(operation)} openDialog={openDialog}>
              Cancel…
            </ActionButton>
          </Operation>
        ))}
      </Panel>
      <Nodes nodes={overview.nodes} openDialog={openDialog} />
      <Tables tables={overview.tables} openDialog={openDialog} />
      <Panel title="Finished">
        {finished.length === 0 && <p class="empty">No finished operations.</p>}
        {finished.map((operation) => (
          <Operation key={operation.id} operation={operation} />
        ))}
      </Panel>
    </>
  );
}

function ActionButton({
  action,
  openDialog,
  children,
}: {
  readonly action: () => Action;
  readonly openDialog: OpenDialog;
  readonly children: string;
}) {
  return (
    <button type="button" onClick={() => openDialog(action())}>
      {children}
    </button>
  );
}

/** The Rebalance button. It runs a dry run before it opens the dialog. */
function Rebalance({ openDialog }: { readonly openDialog: OpenDialog }) {
  const [message, setMessage] = useState('');
  const planRebalance = async (): Promise<void> => {
    setMessage('');
    try {
      const action = await rebalance();
      if (action === undefined) setMessage('Replicas are already balanced.');
      else openDialog(action);
    } catch (error) {
      setMessage((error as Error).message);
    }
  };
  return (
    <span>
      <small role="status">{message}</small>{' '}
      <button type="button" onClick={planRebalance}>
        Rebalance…
      </button>
    </span>
  );
}

function Nodes({
  nodes,
  openDialog,
}: {
  readonly nodes: readonly NodeRow[];
  readonly openDialog: OpenDialog;
}) {
  return (
    <Panel title="Nodes">
      <Table>
        <thead>
          <tr>
            <th>Node</th>
            <th>State</th>
            <th class="number">Replicas</th>
            <th />
          </tr>
        </thead>
        <tbody>
          {nodes.map((node) => (
            <tr key={node.nodeId}>
              <th scope="row">
                {node.name} <small>node {node.nodeId}</small>
              </th>
              <td>
                <NodeState node={node} />
              </td>
              <td class="number">{node.copies}</td>
              <td class="actions">
                {node.state === 'up' && (
                  <ActionButton action={() => drain(node)} openDialog={openDialog}>
                    Drain…
                  </ActionButton>
                )}
                {node.state === 'draining' && (
                  <ActionButton action={() => activate(node)} openDialog={openDialog}>
                    Activate…
                  </ActionButton>
                )}
                {node.copies > 0 && (
                  <ActionButton action={() => replace(node, nodes)} openDialog={openDialog}>
                    Replace…
                  </ActionButton>
                )}
                {node.state === 'down' && (
                  <ActionButton action={() => remove(node)} openDialog={openDialog}>
                    Remove…
                  </ActionButton>
                )}
              </td>
            </tr>
          ))}
        </tbody>
      </Table>
    </Panel>
  );
}

const PASSWORD_LABELS = ['none', 'set', 'set (old one still valid)'] as const;

function formatSizeLimit({ sizeLimitBytes, evictionPolicy }: TableRow): string {
  if (sizeLimitBytes === undefined) return '–';
  return sizeLimitBytes === 0 ? 'none' : `${formatBytes(sizeLimitBytes)}, ${evictionPolicy}`;
}

function Tables({
  tables,
  openDialog,
}: {
  readonly tables: readonly TableRow[];
  readonly openDialog: OpenDialog;
}) {
  const create = (
    <ActionButton action={createTable} openDialog={openDialog}>
      Create table…
    </ActionButton>
  );
  return (
    <Panel title="Tables" aside={create}>
      <Table>
        <thead>
          <tr>
            <th>Table</th>
            <th class="number">Slots</th>
            <th class="number">Replicas</th>
            <th class="number">Keys</th>
            <th>Size limit</th>
            <th>Mode</th>
            <th>Password</th>
            <th />
          </tr>
        </thead>
        <tbody>
          {tables.map((table) => (
            <tr key={table.name}>
              <th scope="row">
                {table.name}
                {table.changing > 0 && <small>adding replicas to {plural(table.changing, 'slot')}</small>}
              </th>
              <td class="number">{formatInteger(table.slots)}</td>
              <td class="number">
                {table.replicas}
                {table.replicasWanted > table.replicas && ` of ${table.replicasWanted}`}
              </td>
              <td class="number">{formatInteger(table.keys)}</td>
              <td>{formatSizeLimit(table)}</td>
              <td>{table.mode}</td>
              <td>{PASSWORD_LABELS[table.passwords]}</td>
              <td class="actions">
                <ActionButton action={() => setReplicas(table)} openDialog={openDialog}>
                  Replicas…
                </ActionButton>
                <ActionButton action={() => setPassword(table)} openDialog={openDialog}>
                  Password…
                </ActionButton>
                {table.passwords === 2 && (
                  <ActionButton action={() => dropOldPassword(table)} openDialog={openDialog}>
                    Drop old password…
                  </ActionButton>
                )}
                {table.name !== 'default' && (
                  <ActionButton action={() => dropTable(table)} openDialog={openDialog}>
                    Drop…
                  </ActionButton>
                )}
              </td>
            </tr>
          ))}
        </tbody>
      </Table>
    </Panel>
  );
}
