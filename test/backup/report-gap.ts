/** Reports a gap to a node in the way that a continuous backup does. */
import { RemoteNode } from '../../src/backup/follow/remote-node.js';
import { resolveClientOptions } from '../../src/cli/common/admin-client.js';

export async function reportGap(peerPort: number, credentials: Record<string, unknown>): Promise<void> {
  const { security, env } = await resolveClientOptions(credentials);
  const node = new RemoteNode(`127.0.0.1:${peerPort}`, security, env);
  const throughMs = Date.now();
  const gaps = [{ table: 'default', fromMs: throughMs - 1000, toMs: throughMs, reason: 'the log is gone' }];
  await node.reportStatus({ throughMs, intervalMs: 3_600_000, gaps }).finally(() => node.close());
}
