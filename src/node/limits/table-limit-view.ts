/** Presents the size limit of a connection's table to CONFIG and INFO. */
import { evictionPolicyOf } from '../../cluster/table-limit.js';
import type { TableInfo } from '../../cluster/topology.js';
import { CommandError } from '../../commands/core/command-spec.js';
import type { TableLimitView } from '../../commands/server/session.js';
import type { SizeLimits } from './size-limits.js';

export function tableLimitView(
  limits: Pick<SizeLimits, 'change' | 'usedBytes'> | undefined,
  table: TableInfo | undefined,
): TableLimitView {
  return {
    sizeLimitBytes: table?.sizeLimitBytes ?? 0,
    evictionPolicy: evictionPolicyOf(table),
    usedBytes: table && limits?.usedBytes(table.tableId),
    change: async (change) => {
      if (limits === undefined || table === undefined)
        throw new CommandError('ERR the selected table is not available yet; nothing was changed');
      await limits.change(table, change);
    },
  };
}
