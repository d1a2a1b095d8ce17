/**
 * Reports the risks (warnings in `talus status`) that result from a node's disk being rolled back to an
 * earlier state. Raft assumes that a node never forgets what it has acknowledged, so a rollback can lose
 * committed writes.
 *
 * A `rolled-back` risk passes on a node's warning about its own disk. A `lost-writes` risk names a node that
 * has stopped replicas because their committed entries are missing from the leader's log. The node reports
 * such replicas as corrupt, with a special reason in `why`.
 */
import { isLostCommits } from '../../cluster/lost-commits.js';
import { plural } from '../../util/plural.js';
import type { Risk } from '../health/risks.js';
import type { State } from '../model.js';
import type { NodeRegistry } from './registry.js';

type Reports = Pick<NodeRegistry, 'corruptNodeIds' | 'getCorruption' | 'rollbackWarningOf'>;

export function rollbackRisks(state: Pick<State, 'nodes' | 'tables'>, reports: Reports): readonly Risk[] {
  const corruptNodeIds = new Set(reports.corruptNodeIds);
  const lost: Risk[] = [];
  const rolledBack: Risk[] = [];
  for (const { nodeId, name } of state.nodes) {
    const node = `${name} (${nodeId})`;
    const warning = reports.rollbackWarningOf(nodeId);
    if (warning !== '') rolledBack.push({ kind: 'rolled-back', text: `${node} ${warning}` });
    for (const table of corruptNodeIds.has(nodeId) ? state.tables : []) {
      const slots = table.groups.filter(({ groupId }) =>
        isLostCommits(reports.getCorruption(nodeId, groupId)?.why ?? ''),
      );
      if (slots.length === 0) continue;
      const text =
        `table ${table.name}: ACKNOWLEDGED WRITES WERE LOST in ${slots.length} of ${plural(table.groups.length, 'slot')}, because a disk was rolled back. ` +
        `${node} still has those writes and has stopped the affected replicas. Back up its data directory (talus binlog dump shows the writes), then replace the node`;
      lost.push({ kind: 'lost-writes', text });
    }
  }
  return [...lost, ...rolledBack];
}
