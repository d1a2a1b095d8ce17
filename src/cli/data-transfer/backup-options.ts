/** The options that `talus backup` and `talus backup schedule` share, and the cluster that they select. */
import type { ClusterSource } from '../../backup/follow/cluster-source.js';
import type { AdminClient } from '../../rpc/admin/admin-client.js';
import { parseDuration, type TimeUnit } from '../../runtime/config-parsing.js';
import type { Env } from '../../runtime/env.js';
import { integerOption, withAdminClient } from '../common/admin-client.js';

export interface BackupOptions extends Readonly<Record<string, unknown>> {
  readonly tables?: readonly string[];
  readonly full?: boolean;
  readonly every?: number;
  readonly keepDays?: number;
  readonly json?: boolean;
}

const INTERVAL_SECONDS_MAX = 24 * 86_400;

export const parseEvery = durationOption('--every', 'seconds', INTERVAL_SECONDS_MAX);
export const parseKeepDays = durationOption('--keep-days', 'days');

function durationOption(flag: string, unit: TimeUnit, max?: number): (text: string) => number {
  const parseInteger = integerOption(flag, 1, max);
  return (text) => {
    const duration = parseDuration(text, unit);
    return parseInteger(Number.isInteger(duration) ? String(duration) : text);
  };
}

export async function withClusterSource(
  options: BackupOptions,
  env: Env,
  use: (source: ClusterSource, client: AdminClient) => Promise<void>,
): Promise<void> {
  const [{ ClusterSource, peerAddress }, { RemoteNode }] = await Promise.all([
    import('../../backup/follow/cluster-source.js'),
    import('../../backup/follow/remote-node.js'),
  ]);
  await withAdminClient(options, async (client, security) => {
    const addresses = (await client.listNodes()).filter(({ alive }) => alive).map(peerAddress);
    const source = new ClusterSource(addresses, (address) => new RemoteNode(address, security, env));
    await use(source, client).finally(() => source.close());
  });
}
