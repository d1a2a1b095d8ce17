/**
 * Helpers for the import and export tests: a single-node Talus, the `talus` CLI, a proxy whose connections
 * can be broken, and a comparison of two servers' data.
 */
import assert from 'node:assert/strict';
import type { Argv } from '../../src/import-export/client/command-encoding.js';
import { sendWithRetries } from '../../src/import-export/client/command-runner.js';
import { ReconnectingClient } from '../../src/import-export/client/reconnecting-client.js';
import { scanKeys } from '../../src/import-export/client/scan-keys.js';
import { parseAddress } from '../../src/import-export/client/server-address.js';
import type { Reply } from '../../src/resp/reply.js';
import { realEnv } from '../../testkit/real-env.js';
import { SEVERAL_SLOTS, TalusCluster } from '../../testkit/talus-cluster.js';

/**
 * Starts a single-node cluster without a temporary directory, as in a container with a read-only root file
 * system.
 */
export function startTalus(): Promise<TalusCluster> {
  const environment = { TALUS_ENABLE_DEBUG_COMMAND: 'yes', TMPDIR: '/nonexistent' };
  return TalusCluster.start({ args: SEVERAL_SLOTS, nodes: 1, environment, readyMsMax: 600_000 });
}

export function clientOf(port: number): Promise<ReconnectingClient> {
  return ReconnectingClient.open(parseAddress(`127.0.0.1:${port}`));
}

/** Asserts that both servers have the same keys, values and expiries. Returns the number of keys. */
export async function assertSameData(
  [onePort, oneDatabase]: readonly [number, string],
  [otherPort, otherDatabase]: readonly [number, string],
): Promise<number> {
  const [one, other] = await Promise.all([clientOf(onePort), clientOf(otherPort)]);
  let count = 0;
  for await (const keys of scanKeys(one, realEnv, oneDatabase)) {
    const commands = keys.flatMap((key): Argv[] => [
      ['DEBUG', 'DIGEST-VALUE', key],
      ['PEXPIRETIME', key],
    ]);
    const [ours, theirs] = await Promise.all([
      sendWithRetries(one, realEnv, [['SELECT', oneDatabase], ...commands]),
      sendWithRetries(other, realEnv, [['SELECT', otherDatabase], ...commands]),
    ]);
    commands.forEach((argv, at) => {
      assert.equal(text(theirs[at + 1]!), text(ours[at + 1]!), argv.join(' '));
    });
    count += keys.length;
  }
  const [, size] = await sendWithRetries(other, realEnv, [['SELECT', otherDatabase], ['DBSIZE']]);
  assert.equal(text(size!), String(count));
  one.close();
  other.close();
  return count;
}

function text(reply: Reply): string {
  if ('items' in reply) return reply.items.map(text).join();
  if (reply.kind === 'bulk') return reply.bytes.toString('latin1');
  return reply.kind === 'integer' ? String(reply.value) : reply.kind === 'simple' ? reply.text : reply.kind;
}
