/**
 * The Slots page: a table's leaders and replicas by node and zone, its load over time, its hot keys, and a list of its
 * slots.
 */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { HeatView, NodeRow, Overview, SlotRow, SlotsView } from '../src/pm/dashboard/wire.js';
import { moveReplica, transferLeader } from './actions.js';
import type { OpenDialog } from './dialog.js';
import { HeatMap } from './heat-map.js';
import { usePolling } from './live.js';
import { Panel, Select, Table } from './parts.js';
import { SlotMap, stateLabel } from './slot-map.js';
import { escapeForDisplay, formatBytes, formatInteger, formatPercent, plural } from './words.js';

const POLL_INTERVAL_MS_MIN = 2000;
/** Polling interval per slot. Each slot adds a few hundred bytes, so large tables are polled less often. */
const POLL_MS_PER_SLOT = 1;
/** The heat map is polled less often, because each of its steps is 30 seconds long. */
const HEAT_POLL_INTERVAL_MS = 10_000;
const ROWS_PER_PAGE = 64;
const HOT_KEYS_MAX = 20;

export function SlotsPage({
  overview,
  openDialog,
}: {
  readonly overview: Overview;
  readonly openDialog: OpenDialog;
}) {
  const { tables, nodes } = overview;
  const [selected, setSelected] = useState('default');
  const table = tables.find(({ name }) => name === selected) ?? tables[0];
  if (table === undefined) return <p class="empty">No tables yet.</p>;
  const options = tables.map(({ name }) => [name, name] as const);
  const selector = <Select label="Table" value={table.name} options={options} onChange={setSelected} />;
  return (
    <TableSlots
      table={table.name}
      count={table.slots}
      nodes={nodes}
      selector={selector}
      openDialog={openDialog}
    />
  );
}

interface TableSlotsProps {
  readonly table: string;
  readonly count: number;
  readonly nodes: readonly NodeRow[];
  readonly selector: VNode;
  readonly openDialog: OpenDialog;
}

function TableSlots({ table, count, nodes, selector, openDialog }: TableSlotsProps) {
  const slots = usePolling<SlotsView>(
    'slots',
    () => ({ table }),
    Math.max(POLL_INTERVAL_MS_MIN, count * POLL_MS_PER_SLOT),
    `slots ${table}`,
  );
  const heat = usePolling<HeatView>('heat', () => ({ table }), HEAT_POLL_INTERVAL_MS, `heat ${table}`);
  return (
    <>
      <Panel title="Leaders and replicas" aside={selector}>
        {slots.failure && <p class="error">{slots.failure.message}</p>}
        {slots.view && <Zones nodes={nodes} slots={slots.view.slots} />}
        <Legend />
      </Panel>
      <Panel title="Load by slot">{heat.view && <HeatMap heat={heat.view} />}</Panel>
      <Panel title="Hot keys">
        <HotKeys view={slots.view} nodes={nodes} />
      </Panel>
      {slots.view && (
        <SlotTable key={table} table={table} slots={slots.view.slots} nodes={nodes} openDialog={openDialog} />
      )}
    </>
  );
}

function Zones({ nodes, slots }: { readonly nodes: readonly NodeRow[]; readonly slots: readonly SlotRow[] }) {
  const zones = [...new Set(nodes.map(({ zone }) => zone))].sort();
  return (
    <>
      {zones.map((zone) => (
        <div class="zone" key={zone}>
          {zones.length > 1 && <h3>{zone === '' ? 'No zone' : `Zone ${zone}`}</h3>}
          {nodes
            .filter((node) => node.zone === zone)
            .map(({ nodeId, name }) => (
              <SlotMap key={nodeId} nodeId={nodeId} name={name} slots={slots} />
            ))}
        </div>
      ))}
    </>
  );
}

function Legend() {
  return (
    <ul class="legend" aria-label="Legend">
      <li>
        <i class="leads" /> leader
      </li>
      <li>
        <i class="here" /> follower
      </li>
      <li>
        <i class="behind" /> follower, behind the leader
      </li>
      <li>
        <i class="coming" /> being added
      </li>
      <li>
        <i class="leaving" /> being removed
      </li>
      <li>
        <i class="missing">✕</i> down or corrupt
      </li>
    </ul>
  );
}

function HotKeys({
  view,
  nodes,
}: {
  readonly view: SlotsView | undefined;
  readonly nodes: readonly NodeRow[];
}) {
  if (view === undefined || view.hotKeys.length === 0)
    return (
      <p class="hint">
        No hot keys reported. Send <code>HOTKEYS START METRICS 1 CPU</code> to a node to track the hot keys of
        the slots that it leads.
      </p>
    );
  return (
    <ol class="keys">
      {view.hotKeys.slice(0, HOT_KEYS_MAX).map(({ nodeId, key, perMille }) => (
        <li key={`${nodeId} ${key}`}>
          <code>{escapeForDisplay(key)}</code> {formatPercent(perMille)}{' '}
          <small>of the load on {nodeName(nodes, nodeId)}</small>
        </li>
      ))}
    </ol>
  );
}

export function nodeName(nodes: readonly NodeRow[], nodeId: number): string {
  return nodes.find((node) => node.nodeId === nodeId)?.name ?? `node ${nodeId}`;
}

interface SlotTableProps {
  readonly table: string;
  readonly slots: readonly SlotRow[];
  readonly nodes: readonly NodeRow[];
  readonly openDialog: OpenDialog;
}

function SlotTable({ table, slots, nodes, openDialog }: SlotTableProps) {
  const [first, setFirst] = useState(0);
  const pages = Array.from(
    { length: Math.ceil(slots.length / ROWS_PER_PAGE) },
    (_, page) => page * ROWS_PER_PAGE,
  );
  const selector = pages.length > 1 && (
    <Select
      label="Slots"
      value={first}
      options={pages.map((from) => [from, `${from} to ${Math.min(from + ROWS_PER_PAGE, slots.length) - 1}`])}
      onChange={setFirst}
    />
  );
  return (
    <Panel title={`Slots of table ${table}`} aside={selector}>
      <Table>
        <thead>
          <tr>
            <th class="number">Slot</th>
            <th>Leader</th>
            <th>Followers</th>
            <th class="number">Keys</th>
            <th class="number">Size on disk</th>
            <th />
          </tr>
        </thead>
        <tbody>
          {slots.slice(first, first + ROWS_PER_PAGE).map((slot, at) => (
            <tr key={first + at}>
              <th scope="row" class="number">
                {first + at}
              </th>
              <td class="long">
                {slot.leader === 0 ? (
                  <span class="state bad">✕ no leader</span>
                ) : (
                  nodeName(nodes, slot.leader)
                )}
                {slot.full && <small> {slot.full}</small>}
              </td>
              <td class="long">{describeFollowers(slot, nodes)}</td>
              <td class="number">{formatInteger(slot.keys)}</td>
              <td class="number">{slot.bytes === 0 ? '–' : formatBytes(slot.bytes)}</td>
              <td class="actions">
                <button
                  type="button"
                  onClick={() => openDialog(transferLeader(table, first + at, slot, nodes))}
                >
                  Transfer leader…
                </button>
                <button type="button" onClick={() => openDialog(moveReplica(table, first + at, slot, nodes))}>
                  Move replica…
                </button>
              </td>
            </tr>
          ))}
        </tbody>
      </Table>
    </Panel>
  );
}

/** Describes the slot's followers, and its leader too if the leader is in an abnormal state. */
function describeFollowers({ leader, copies }: SlotRow, nodes: readonly NodeRow[]): string {
  const others = copies.filter(({ nodeId, state }) => nodeId !== leader || state !== 'here');
  const texts = others.map((replica) => {
    const lag = replica.lag > 0 ? ` (${plural(replica.lag, 'entry', 'entries')} behind)` : '';
    return `${nodeName(nodes, replica.nodeId)}${replica.state === 'here' ? '' : ` (${stateLabel(replica)})`}${lag}`;
  });
  return texts.length === 0 ? 'none' : texts.join(', ');
}
