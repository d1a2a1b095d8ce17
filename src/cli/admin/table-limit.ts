/** Implements `talus table limit`, which shows or changes a table's size limit and eviction policy. */
import type { Command } from 'commander';
import { EVICTION_POLICIES } from '../../cluster/table-limit.js';
import type { AdminTable } from '../../rpc/admin/admin-wire.js';
import { parseSize } from '../../runtime/config-parsing.js';
import { addClientOptions, withAdminClient } from '../common/admin-client.js';

interface LimitOptions extends Readonly<Record<string, unknown>> {
  readonly size?: string;
  readonly policy?: string;
}

export function registerTableLimit(table: Command): void {
  addClientOptions(
    table.command('limit <name>').description("show or change a table's size limit and eviction policy"),
  )
    .option('--size <size>', 'maximum size of the keys and values, such as 500mb, or none')
    .option('--policy <policy>', `what happens at the limit: ${EVICTION_POLICIES.join(', ')}`)
    .action(setLimit);
}

async function setLimit(name: string, options: LimitOptions): Promise<void> {
  const { size, policy } = options;
  const request = {
    name,
    ...(size !== undefined && { sizeLimitBytes: parseLimit(size) }),
    ...(policy !== undefined && { evictionPolicy: policy }),
  };
  const table = await withAdminClient(options, (client) => client.setTableLimit(request));
  const limit = table.sizeLimitBytes > 0 ? `limited to ${table.sizeLimitBytes} bytes` : 'no size limit';
  process.stdout.write(`table ${name}: ${limit}; policy ${table.evictionPolicy}\n`);
}

function parseLimit(text: string): number {
  const bytes = text.toLowerCase() === 'none' ? 0 : parseSize(text);
  if (bytes !== undefined) return Math.ceil(bytes);
  throw new Error(`--size: ${JSON.stringify(text)} is not valid, expected a size such as 500mb, or none`);
}

export function formatLimit({ sizeLimitBytes, evictionPolicy }: AdminTable): string {
  return sizeLimitBytes > 0
    ? `${Number((sizeLimitBytes / 2 ** 20).toPrecision(6))} MiB, ${evictionPolicy}`
    : 'none';
}
