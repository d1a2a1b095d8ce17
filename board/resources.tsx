/** The Overview page's tables of background jobs and memory accounts. */
import type { NodeRow } from '../src/pm/dashboard/wire.js';
import { Meter, Panel, Table } from './parts.js';
import { formatBytes, formatInteger, formatPercent, plural } from './words.js';

export function ResourcePanels({ nodes }: { readonly nodes: readonly NodeRow[] }) {
  const reporting = nodes.filter(({ now }) => now?.accounts?.length);
  if (reporting.length === 0) return null;
  return (
    <div class="pair">
      <Jobs nodes={reporting} />
      <Memory nodes={reporting} />
    </div>
  );
}

function Jobs({ nodes }: { readonly nodes: readonly NodeRow[] }) {
  const rows = nodes.flatMap(({ name, now }) => now?.jobs?.map((job) => ({ name, ...job })) ?? []);
  return (
    <Panel title="Background jobs">
      {rows.length === 0 ? (
        <p class="empty">No jobs are running.</p>
      ) : (
        <Table>
          <thead>
            <tr>
              <th>Node</th>
              <th>Job</th>
              <th class="number">Progress</th>
              <th class="number">Debt</th>
            </tr>
          </thead>
          <tbody>
            {rows.map(({ name, kind, count, subject, done, total, debt }) => (
              <tr key={`${name} ${kind}`} class="storage">
                <th scope="row">{name}</th>
                <td class="long">
                  {kind}
                  <small>{count > 1 ? plural(count, 'job') : subject}</small>
                </td>
                <td class="number">{total > 0 ? formatPercent((1000 * done) / total) : '–'}</td>
                <td class="number">{debt.toFixed(2)}</td>
              </tr>
            ))}
          </tbody>
        </Table>
      )}
    </Panel>
  );
}

function Memory({ nodes }: { readonly nodes: readonly NodeRow[] }) {
  return (
    <Panel title="Memory by account">
      <Table>
        <thead>
          <tr>
            <th>Node</th>
            <th>Total</th>
            <th>Accounts</th>
          </tr>
        </thead>
        <tbody>
          {nodes.map(({ nodeId, name, now }) => {
            const accounts = now!.accounts!;
            const { usedBytes, limitBytes } = accounts[0]!;
            const leaves = accounts
              .slice(1)
              .filter(
                (account) =>
                  account.rejections > 0 || !accounts.some(({ parent }) => parent === account.name),
              );
            return (
              <tr key={nodeId} class="storage">
                <th scope="row">{name}</th>
                <td>
                  <Meter
                    value={limitBytes && (1000 * usedBytes) / limitBytes}
                    text={formatBytes(usedBytes)}
                  />
                  {limitBytes > 0 && <small>of {formatBytes(limitBytes)}</small>}
                </td>
                <td class="long">
                  {leaves.map((account) => (
                    <div key={account.name}>
                      {account.name}: {formatBytes(account.usedBytes)}
                      {account.rejections > 0 && `, ${formatInteger(account.rejections)} rejected`}
                    </div>
                  ))}
                </td>
              </tr>
            );
          })}
        </tbody>
      </Table>
    </Panel>
  );
}
