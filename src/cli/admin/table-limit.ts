/** Implements `talus table limit`, which shows or changes a table's size limit and eviction policy. */

import type { Command } from 'commander';
import { EVICTION_POLICIES, parseEvictionPolicy } from '../../cluster/table-limit.js';
import type { AdminClient } from '../../rpc/admin/admin-client.js';
import type { AdminTable } from '../../rpc/admin/admin-wire.js';
import { parseSize } from '../../runtime/config-parsing.js';
import { addClientOptions, withAdminClient } from '../common/admin-client.js';
import { type ProposedLimit, previewLimit } from './limit-preview.js';

interface LimitOptions extends Readonly<Record<string, unknown>> {
  readonly size?: string;
  readonly policy?: string;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
}

export function registerTableLimit(table: Command): void {
  addClientOptions(
    table.command('limit <name>').description("show or change a table's size limit and eviction policy"),
  )
    .option('--size <size>', 'maximum size of the keys and values, such as 500mb, or none')
    .option('--policy <policy>', `what happens at the limit: ${EVICTION_POLICIES.join(', ')}`)
    .option('--dry-run', "print the table's size and what the limit would evict, without changing anything")
    .option('--yes', 'confirm a limit that evicts existing keys')
    .action(setLimit);
}

async function setLimit(name: string, options: LimitOptions): Promise<void> {
  const { size, policy } = options;
  const request = {
    name,
    ...(size !== undefined && { sizeLimitBytes: parseLimit(size) }),
    ...(policy !== undefined && { evictionPolicy: parsePolicy(policy) }),
  };
  if (request.sizeLimitBytes && !/[a-z]/i.test(size!))
    warn(`--size ${size} has no unit, so it is a number of bytes; for mebibytes, use ${size}mb`);
  const text = await withAdminClient(options, async (client) => {
    const current = await client.setTableLimit({ name });
    const proposed = { ...current, ...request };
    if (options.dryRun) return (await previewLimit(client, proposed)).text;
    if (!options.yes && isStricter(proposed, current)) await rejectEviction(client, proposed);
    const table = await client.setTableLimit(request);
    const limit = table.sizeLimitBytes > 0 ? `limited to ${table.sizeLimitBytes} bytes` : 'no size limit';
    return `table ${name}: ${limit}; policy ${table.evictionPolicy}`;
  });
  process.stdout.write(`${text}\n`);
}

/** Returns whether the change may evict keys or reject writes that the current limit does not. */
function isStricter(proposed: ProposedLimit, current: ProposedLimit): boolean {
  if (proposed.sizeLimitBytes === 0) return false;
  if (current.sizeLimitBytes === 0 || proposed.sizeLimitBytes < current.sizeLimitBytes) return true;
  const evictableKeys = ({ evictionPolicy }: ProposedLimit): string => evictionPolicy.split('-')[0]!;
  return evictableKeys(proposed) !== evictableKeys(current);
}

async function rejectEviction(client: AdminClient, limit: ProposedLimit): Promise<void> {
  const { effect, text } = await previewLimit(client, limit);
  if (effect === 'evicts') throw new Error(`${text}. Nothing was changed: run again with --yes to confirm`);
  if (effect === 'rejects-writes') warn(text);
}

function warn(text: string): void {
  process.stderr.write(`talus: warning: ${text}\n`);
}

function parsePolicy(text: string): string {
  const policy = parseEvictionPolicy(text);
  if (policy !== undefined) return policy;
  throw new Error(
    `--policy: ${JSON.stringify(text)} is not valid, expected one of ${EVICTION_POLICIES.join(', ')}`,
  );
}

function parseLimit(text: string): number {
  const bytes = text.toLowerCase() === 'none' ? 0 : parseSize(text);
  if (bytes !== undefined && bytes <= Number.MAX_SAFE_INTEGER) return Math.ceil(bytes);
  throw new Error(`--size: ${JSON.stringify(text)} is not valid, expected a size such as 500mb, or none`);
}

export function formatLimit({ sizeLimitBytes, evictionPolicy }: AdminTable): string {
  return sizeLimitBytes > 0
    ? `${Number((sizeLimitBytes / 2 ** 20).toPrecision(6))} MiB, ${evictionPolicy}`
    : 'none';
}
