/**
 * The Commands page: latency by command, error replies by code, and the combined slow log of all nodes.
 */
import { useState } from 'preact/hooks';
import type { CommandsView, Overview, SlowRow } from '../src/pm/dashboard/wire.js';
import { usePolling } from './live.js';
import { Panel, Select, Table } from './parts.js';
import { nodeName } from './slots.js';
import {
  escapeForDisplay,
  formatArgument,
  formatCount,
  formatDateTime,
  formatDuration,
  formatInteger,
} from './words.js';

const POLL_INTERVAL_MS = 2000;
const PERIODS = [
  [1, 'Last minute'],
  [5, 'Last 5 minutes'],
  [60, 'Last hour'],
] as const;

export function CommandsPage({ overview }: { readonly overview: Overview }) {
  const [minutes, setMinutes] = useState<number>(5);
  const { view, failure } = usePolling<CommandsView>(
    'commands',
    () => ({ minutes }),
    POLL_INTERVAL_MS,
    `commands ${minutes}`,
  );
  const selector = <Select label="Period" value={minutes} options={PERIODS} onChange={setMinutes} />;
  return (
    <>
      <Panel title="Commands" aside={selector}>
        {failure && <p class="error">{failure.message}</p>}
        {view && <CommandTable view={view} />}
        <p class="hint">
          Latency is measured on the node that the client is connected to, and includes forwarding.
        </p>
      </Panel>
      <Panel title="Errors">{view && <Errors errors={view.errors} />}</Panel>
      <Panel title="Slow commands">{view && <SlowLog slow={view.slow} overview={overview} />}</Panel>
    </>
  );
}

function CommandTable({ view: { commands } }: { readonly view: CommandsView }) {
  if (commands.length === 0) return <p class="empty">No commands in this period.</p>;
  return (
    <Table>
      <thead>
        <tr>
          <th>Command</th>
          <th class="number">Current rate</th>
          <th class="number">Calls</th>
          <th class="number">Failed</th>
          <th class="number">p50</th>
          <th class="number">p99</th>
        </tr>
      </thead>
      <tbody>
        {commands.map(({ name, perSecondNow, calls, failed, p50, p99 }) => (
          <tr key={name}>
            <th scope="row">
              <code>{name.toUpperCase().replace('|', ' ')}</code>
            </th>
            <td class="number">{formatCount(perSecondNow)}/s</td>
            <td class="number">{formatInteger(calls)}</td>
            <td class="number">{failed === 0 ? '–' : formatInteger(failed)}</td>
            <td class="number">{formatDuration(p50)}</td>
            <td class="number">{formatDuration(p99)}</td>
          </tr>
        ))}
      </tbody>
    </Table>
  );
}

/** Explanations of Talus-specific and common error codes. */
const ERROR_DESCRIPTIONS: Readonly<Record<string, string>> = {
  UNCERTAIN: 'the command may or may not have been executed',
  CLUSTERDOWN: 'the slot had no leader',
  TRYAGAIN: 'the command was not executed and can be retried',
  MISCONF: 'the disks are nearly full',
  CROSSSLOT: 'the keys belong to different hash slots (cluster port only)',
  MOVED: 'a normal redirect for cluster clients',
  WRONGTYPE: 'the key holds a different type',
  NOAUTH: 'the client has not authenticated',
  WRONGPASS: 'wrong password',
  NOPERM: 'the user lacks permission',
};

function Errors({ errors }: Pick<CommandsView, 'errors'>) {
  if (errors.length === 0) return <p class="empty">No errors in this period.</p>;
  return (
    <ul class="errors">
      {errors.map(({ code, count: times }) => (
        <li key={code}>
          <code>{escapeForDisplay(code)}</code> {formatInteger(times)}{' '}
          <small>{ERROR_DESCRIPTIONS[code]}</small>
        </li>
      ))}
    </ul>
  );
}

const INITIAL_SLOW_ROWS = 20;

function SlowLog({
  slow,
  overview: { nodes },
}: {
  readonly slow: readonly SlowRow[];
  readonly overview: Overview;
}) {
  const [rowLimit, setRowLimit] = useState(INITIAL_SLOW_ROWS);
  if (slow.length === 0)
    return (
      <p class="empty">
        No slow commands. The threshold is set by <code>slowlog-log-slower-than</code>.
      </p>
    );
  return (
    <>
      <Table>
        <thead>
          <tr>
            <th>Time</th>
            <th class="number">Duration</th>
            <th>Node</th>
            <th>Command</th>
            <th>Client</th>
          </tr>
        </thead>
        <tbody>
          {slow.slice(0, rowLimit).map(({ nodeId, atMs, micros, words, address, clientName }, at) => (
            <tr key={`${nodeId} ${atMs} ${at}`}>
              <td>{formatDateTime(atMs)}</td>
              <td class="number">{formatDuration(micros)}</td>
              <td class="long">{nodeName(nodes, nodeId)}</td>
              <td class="long">
                <code>{words.map(formatArgument).join(' ')}</code>
              </td>
              <td class="long client">
                {address} {clientName}
              </td>
            </tr>
          ))}
        </tbody>
      </Table>
      {slow.length > rowLimit && (
        <button type="button" onClick={() => setRowLimit(slow.length)}>
          Show all {slow.length}
        </button>
      )}
    </>
  );
}
