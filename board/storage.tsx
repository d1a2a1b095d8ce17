/** The Overview page's table of each node's disk usage, cache hit rate and backpressure. */
import type { NodeRow, NodeStorage } from '../src/pm/dashboard/wire.js';
import { Meter, Panel, Table } from './parts.js';
import { formatBytes, formatCount, formatInteger, formatPercent, plural } from './words.js';

export function StoragePanel({ nodes }: { readonly nodes: readonly NodeRow[] }) {
  const rows = nodes.flatMap(({ nodeId, name, now }) =>
    now?.storage ? [{ nodeId, name, storage: now.storage }] : [],
  );
  if (rows.length === 0) return null;
  return (
    <Panel title="Storage">
      <Table>
        <thead>
          <tr>
            <th>Node</th>
            <th>Write pressure</th>
            <th class="number">Cache hit rate</th>
            <th class="number">Tables</th>
            <th class="number">Compaction debt</th>
            <th class="number">Value log</th>
            <th class="number">Garbage</th>
            <th class="number">Binlog</th>
          </tr>
        </thead>
        <tbody>
          {rows.map(({ nodeId, name, storage }) => (
            <StorageRow key={nodeId} name={name} storage={storage} />
          ))}
        </tbody>
      </Table>
    </Panel>
  );
}

function StorageRow({ name, storage }: { readonly name: string; readonly storage: NodeStorage }) {
  const { writePressure, writeDelay, writeStallsPerSecond, hitRate } = storage;
  return (
    <tr class="storage">
      <th scope="row">{name}</th>
      <td>
        <Meter value={writePressure} text={formatPercent(writePressure)} />
        <small>
          {formatInteger(writeDelay)} ms/s delayed, {formatCount(writeStallsPerSecond)} stalls/s
        </small>
      </td>
      <td class="number">{hitRate === undefined ? '–' : formatPercent(hitRate)}</td>
      <td class="number">{formatBytes(storage.tableBytes)}</td>
      <td class="number">
        {formatBytes(storage.compactionDebtBytes)}
        <small>{plural(storage.level0Files, 'level-0 file')}</small>
      </td>
      <td class="number">{formatBytes(storage.valueLogBytes)}</td>
      <td class="number">
        {formatBytes(storage.garbageBytes)}
        <small>{formatBytes(storage.collectedBytes)} collected</small>
      </td>
      <td class="number">{formatBytes(storage.binlogBytes)}</td>
    </tr>
  );
}
