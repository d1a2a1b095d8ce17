/**
 * The Overview page: cluster health, current load, the state of each node, and charts of the last hour.
 */

import type { Chart, NodeRow, Overview } from '../src/pm/dashboard/wire.js';
import { BackupPanel, BackupTile } from './backups.js';
import { LineChart, Sparkline } from './chart.js';
import { Meter, Operation, Panel, Table, Tile } from './parts.js';
import { ResourcePanels } from './resources.js';
import { StoragePanel } from './storage.js';
import {
  formatBytes,
  formatCount,
  formatDate,
  formatDuration,
  formatInteger,
  formatPercent,
  plural,
} from './words.js';

export function OverviewPage({ overview, hour }: { readonly overview: Overview; readonly hour: Chart }) {
  const { now, nodes } = overview;
  const busiest = findBusiest(nodes);
  return (
    <>
      <HealthSummary overview={overview} />
      <section class="tiles" aria-label="Summary">
        <Tile name="Commands" value={`${formatCount(now.callsPerSecond)}/s`}>
          {now.failedPerSecond > 0 ? `${formatCount(now.failedPerSecond)} errors/s` : 'no errors'}
        </Tile>
        <Tile name="Latency (p50)" value={formatDuration(now.p50)}>
          {now.p99 > 0 ? `p99: ${formatDuration(now.p99)}` : 'no commands'}
        </Tile>
        <Tile name="Busiest node" value={busiest?.name ?? '–'}>
          {busiest?.now === undefined
            ? 'all nodes are idle'
            : `${formatPercent(busiest.now.busy)} utilization`}
        </Tile>
        <Tile name="Clients" value={formatInteger(now.clients)}>
          {plural(nodes.filter((node) => node.state !== 'down').length, 'node')} up
        </Tile>
        {overview.backup && <BackupTile backup={overview.backup} />}
      </section>
      <CurrentActivity overview={overview} />
      <Panel title="Nodes">
        <NodeTable nodes={nodes} busiest={busiest} hour={hour} />
      </Panel>
      <div class="pair">
        <LineChart
          title="Commands/s"
          hour={hour}
          format={formatCount}
          lines={[
            { name: 'Total', values: hour.callsPerSecond, color: '--blue' },
            { name: 'Errors', values: hour.failedPerSecond, color: '--orange', dash: [5, 3] },
          ]}
        />
        <LineChart
          title="Latency"
          hour={hour}
          format={formatDuration}
          isLogarithmic
          lines={[
            { name: 'p50', values: hour.p50, color: '--blue' },
            { name: 'p99', values: hour.p99, color: '--orange', dash: [5, 3] },
          ]}
        />
      </div>
      <StoragePanel nodes={nodes} />
      <ResourcePanels nodes={nodes} />
      {overview.backup && <BackupPanel backup={overview.backup} />}
    </>
  );
}

function HealthSummary({ overview: { risks, nodes, tables } }: { readonly overview: Overview }) {
  if (risks.length > 0)
    return (
      <section class="health risk" aria-label="Warnings" role="alert">
        <h1>Cluster needs attention</h1>
        <ul>
          {risks.map(({ text }) => (
            <li key={text}>{text}</li>
          ))}
        </ul>
      </section>
    );
  const slots = tables.reduce((sum, table) => sum + table.slots, 0);
  return (
    <section class="health" aria-label="State">
      <h1>Cluster is healthy</h1>
      <p>
        {plural(nodes.length, 'node')}, {plural(slots, 'slot')}. Every slot has a leader and is fully
        replicated.
      </p>
    </section>
  );
}

function CurrentActivity({ overview: { now, operations, tables } }: { readonly overview: Overview }) {
  const running = operations.filter(({ state }) => state === 'running');
  const changing = tables.filter((table) => table.changing > 0);
  return (
    <Panel title="Current activity">
      <p>
        {now.commands.length === 0
          ? 'No client traffic.'
          : now.commands.map(({ name, perSecond }) => (
              <span class="command" key={name}>
                <code>{name.toUpperCase().replace('|', ' ')}</code> {formatCount(perSecond)}/s
              </span>
            ))}
      </p>
      {changing.map(({ name, changing: slots }) => (
        <p key={name}>
          Adding replicas to {plural(slots, 'slot')} of table {name}.
        </p>
      ))}
      {running.map((operation) => (
        <Operation key={operation.id} operation={operation} />
      ))}
    </Panel>
  );
}

/** Returns the node with the highest utilization, ignoring nodes below 1%. */
function findBusiest(nodes: readonly NodeRow[]): NodeRow | undefined {
  const byUtilization = nodes
    .filter(({ now }) => (now?.busy ?? 0) >= 10)
    .sort((a, b) => b.now!.busy - a.now!.busy);
  return byUtilization[0];
}

function NodeTable({
  nodes,
  busiest,
  hour,
}: {
  readonly nodes: readonly NodeRow[];
  readonly busiest: NodeRow | undefined;
  readonly hour: Chart;
}) {
  return (
    <Table>
      <thead>
        <tr>
          <th>Node</th>
          <th>State</th>
          <th>Utilization</th>
          <th>Last hour</th>
          <th class="number">Commands</th>
          <th class="number">Leaders</th>
          <th class="number">Replicas</th>
          <th class="number">Memory</th>
          <th>Disk used</th>
        </tr>
      </thead>
      <tbody>
        {nodes.map((node) => (
          <tr key={node.nodeId} class={node.state}>
            <th scope="row">
              {node.name} {node === busiest && <span class="badge">busiest</span>}
              <small>{describeNode(node)}</small>
            </th>
            <td>
              <NodeState node={node} />
            </td>
            <td>{node.now ? <Meter value={node.now.busy} text={formatPercent(node.now.busy)} /> : '–'}</td>
            <td>
              <Sparkline
                values={hour.busy[node.nodeId] ?? []}
                max={1000}
                label={`${node.name} utilization, last hour`}
              />
            </td>
            <td class="number">{node.now ? `${formatCount(node.now.callsPerSecond)}/s` : '–'}</td>
            <td class="number">{node.leads}</td>
            <td class="number">{node.copies}</td>
            <td class="number">{node.now ? formatBytes(node.now.memoryBytes) : '–'}</td>
            <td>{node.now && <Disk free={node.now.diskFreeBytes} total={node.now.diskBytes} />}</td>
          </tr>
        ))}
      </tbody>
    </Table>
  );
}

function describeNode({ nodeId, address, zone, machine, version, certificateEndsMs }: NodeRow): string {
  const details = [
    ...[`node ${nodeId}`, address, zone && `zone ${zone}`, machine, version && `version ${version}`],
    certificateEndsMs > 0 && `certificate expires ${formatDate(certificateEndsMs)}`,
  ];
  return details.filter(Boolean).join(' · ');
}

function Disk({ free, total }: { readonly free: number; readonly total: number }) {
  if (total === 0) return <>–</>;
  const used = ((total - free) * 1000) / total;
  return <Meter value={used} text={`${formatPercent(used)}, ${formatBytes(free)} free`} />;
}

export function NodeState({ node: { state, now } }: { readonly node: NodeRow }) {
  const notReadyReason = now?.waitsFor ?? '';
  if (state === 'down') return <span class="state bad">✕ down</span>;
  if (state === 'disconnected') return <span class="state bad">✕ disconnected from PM</span>;
  if (state === 'draining') return <span class="state change">→ draining</span>;
  return notReadyReason === '' ? (
    <span class="state">✓ up</span>
  ) : (
    <span class="state change" title={notReadyReason}>
      … not ready<small>{notReadyReason}</small>
    </span>
  );
}
