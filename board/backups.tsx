/** The Overview page's tile and panel for the newest restore point and the gaps before it. */
import { formatGap, formatSpan } from '../src/cluster/backup-health.js';
import type { BackupView } from '../src/pm/dashboard/wire.js';
import { Panel, Tile } from './parts.js';
import { formatDateTime } from './words.js';

export function BackupTile({ backup: { throughMs, ageMs } }: { readonly backup: BackupView }) {
  return (
    <Tile name="Last backup" value={throughMs === 0 ? '–' : `${formatSpan(ageMs)} ago`}>
      {throughMs === 0 ? 'none recorded' : formatDateTime(throughMs)}
    </Tile>
  );
}

export function BackupPanel({
  backup: { throughMs, ageMs, intervalMs, gaps },
}: {
  readonly backup: BackupView;
}) {
  return (
    <Panel title="Backups">
      {throughMs === 0 ? (
        <p>
          No backup has been recorded. Set one up with <code>talus backup schedule</code>.
        </p>
      ) : (
        <p>
          The newest restore point is <strong>{formatSpan(ageMs)}</strong> old ({formatDateTime(throughMs)}).
          {intervalMs > 0 && ` A backup is due every ${formatSpan(intervalMs)}.`}
        </p>
      )}
      {gaps.map(formatGap).map((text) => (
        <p key={text}>Gap: {text}</p>
      ))}
    </Panel>
  );
}
