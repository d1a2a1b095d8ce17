/**
 * The first page: is everything all right, which machine is the busiest, and what is the cluster doing now.
 */
import type { Chart, NodeRow, Overview } from '../src/pm/board/wire.js';
import { LineChart, Spark } from './chart.js';
import { Meter, Operation, Panel, Table } from './parts.js';
import { bytes, count, day, duration, many, share, whole } from './words.js';

export function OverviewPage({ overview, hour }: { readonly overview: Overview; readonly hour: Chart }) {
  const { now, nodes } = overview;
  const busiest = busiestOf(nodes);
  return (
    <>
      <Verdict overview={overview} />
      <section class="tiles" aria-label="Now">
        <Tile name="Commands" value={`${count(now.callsPerSecond)}/s`}>
          {now.failedPerSecond > 0 ? `${count(now.failedPerSecond)}/s answered with an error` : 'no errors'}
        </Tile>
        <Tile name="Latency" value={duration(now.p50)}>
          {now.p99 > 0 ? `half are faster, 99 % within ${duration(now.p99)}` : 'no commands'}
        </Tile>
        <Tile name="Busiest node" value={busiest?.name ?? '–'}>
          {busiest?.now === undefined ? 'all rest' : `at work ${share(busiest.now.busy)} of the time`}
        </Tile>
        <Tile name="Clients" value={whole(now.clients)}>
          {many(nodes.filter((node) => node.state !== 'down').length, 'node')} up
        </Tile>
      </section>
      <Doing overview={overview} />
      <Panel title="Nodes">
        <NodeTable nodes={nodes} busiest={busiest} hour={hour} />
      </Panel>
      <div class="pair">
        <LineChart
          title="Commands a second"
          hour={hour}
          show={count}
          lines={[
            { name: 'answered', values: hour.callsPerSecond, color: '--blue' },
            { name: 'with an error', values: hour.failedPerSecond, color: '--orange', dash: [5, 3] },
          ]}
        />
        <LineChart
          title="Latency"
          hour={hour}
          show={duration}
          isLogarithmic
          lines={[
            { name: 'half within', values: hour.p50, color: '--blue' },
            { name: '99 % within', values: hour.p99, color: '--orange', dash: [5, 3] },
          ]}
        />
      </div>
    </>
  );
}

function Verdict({ overview: { risks, nodes, tables } }: { readonly overview: Overview }) {
  if (risks.length > 0)
    return (
      <section class="verdict risk" aria-label="At risk" role="alert">
        <h1>At risk</h1>
        <ul>
          {risks.map(({ text }) => (
            <li key={text}>{text}</li>
          ))}
        </ul>
      </section>
    );
  const slots = tables.reduce((sum, table) => sum + table.slots, 0);
  return (
    <section class="verdict" aria-label="State">
      <h1>All is well</h1>
      <p>
        {many(nodes.length, 'node')}, {many(slots, 'slot')}: each has a leader and all its copies.
      </p>
    </section>
  );
}

function Tile({
  name,
  value,
  children,
}: {
  readonly name: string;
  readonly value: string;
  readonly children: unknown;
}) {
  return (
    <div class="tile">
      <h2>{name}</h2>
      <strong>{value}</strong>
      <p>{children as string}</p>
    </div>
  );
}

function Doing({ overview: { now, operations, tables } }: { readonly overview: Overview }) {
  const running = operations.filter(({ state }) => state === 'running');
  const changing = tables.filter((table) => table.changing > 0);
  return (
    <Panel title="Doing now">
      <p>
        {now.commands.length === 0
          ? 'No client asks for anything.'
          : now.commands.map(({ name, perSecond }) => (
              <span class="command" key={name}>
                <code>{name.toUpperCase().replace('|', ' ')}</code> {count(perSecond)}/s
              </span>
            ))}
      </p>
      {changing.map(({ name, changing: slots }) => (
        <p key={name}>
          {many(slots, 'slot')} of table {name} {slots === 1 ? 'gets' : 'get'} another copy.
        </p>
      ))}
      {running.map((operation) => (
        <Operation key={operation.id} operation={operation} />
      ))}
    </Panel>
  );
}

/** One that is at work for less than a hundredth of the time isn't busy. */
function busiestOf(nodes: readonly NodeRow[]): NodeRow | undefined {
  const byWork = nodes.filter(({ now }) => (now?.busy ?? 0) >= 10).sort((a, b) => b.now!.busy - a.now!.busy);
  return byWork[0];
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
          <th>At work</th>
          <th>Last hour</th>
          <th class="number">Commands</th>
          <th class="number">Leads</th>
          <th class="number">Copies</th>
          <th class="number">Memory</th>
          <th>Disk used</th>
        </tr>
      </thead>
      <tbody>
        {nodes.map((node) => (
          <tr key={node.nodeId} class={node.state}>
            <th scope="row">
              {node.name} {node === busiest && <span class="badge">busiest</span>}
              <small>{factsOf(node)}</small>
            </th>
            <td>
              <NodeState node={node} />
            </td>
            <td>{node.now ? <Meter value={node.now.busy} text={share(node.now.busy)} /> : '–'}</td>
            <td>
              <Spark
                values={hour.busy[node.nodeId] ?? []}
                most={1000}
                label={`${node.name} at work, last hour`}
              />
            </td>
            <td class="number">{node.now ? `${count(node.now.callsPerSecond)}/s` : '–'}</td>
            <td class="number">{node.leads}</td>
            <td class="number">{node.copies}</td>
            <td class="number">{node.now ? bytes(node.now.memoryBytes) : '–'}</td>
            <td>{node.now && <Disk free={node.now.diskFreeBytes} all={node.now.diskBytes} />}</td>
          </tr>
        ))}
      </tbody>
    </Table>
  );
}

function factsOf({ nodeId, address, zone, machine, version, certificateEndsMs }: NodeRow): string {
  const facts = [
    ...[`node ${nodeId}`, address, zone && `zone ${zone}`, machine, version && `version ${version}`],
    certificateEndsMs > 0 && `certificate until ${day(certificateEndsMs)}`,
  ];
  return facts.filter(Boolean).join(' · ');
}

function Disk({ free, all }: { readonly free: number; readonly all: number }) {
  if (all === 0) return <>–</>;
  const used = ((all - free) * 1000) / all;
  return <Meter value={used} text={`${share(used)}, ${bytes(free)} free`} />;
}

export function NodeState({ node: { state, now } }: { readonly node: NodeRow }) {
  const waits = now?.waitsFor ?? '';
  if (state === 'down') return <span class="state bad">✕ down</span>;
  if (state === 'disconnected') return <span class="state bad">✕ no session with PM</span>;
  if (state === 'draining') return <span class="state change">→ draining</span>;
  return waits === '' ? (
    <span class="state">✓ up</span>
  ) : (
    <span class="state change" title={waits}>
      … not ready<small>{waits}</small>
    </span>
  );
}
