/** Helpers for machines that run several nodes (`talus init --nodes`). */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { knownPmAddresses, nodePaths } from '../src/cli/config/node-directory.js';
import { nodeConfigSchema } from '../src/node/config/config.js';
import { AdminClient } from '../src/rpc/admin/admin-client.js';
import { loadSecurityFromSettings } from '../src/rpc/security/credentials.js';
import { loadConfig } from '../src/runtime/config.js';
import { silentLog } from '../src/runtime/env.js';
import { systemEnv } from '../src/runtime/system-env.js';
import { retry, within } from './wait.js';

/** Matches the output of `talus init` or `talus join` once all nodes of the machine are running. */
export const BANNER = /redis-cli[\s\S]*\n$/;
const POLL_MS = 250;

/** Returns the arguments of the `talus join` command in the output of `talus init`. */
export function joinArguments(initOutput: string): readonly string[] {
  const [, command] = /npx talus (join \S+ \S+)/.exec(initOutput) ?? [];
  assert.ok(command, initOutput);
  return command.split(' ');
}

/** Returns an admin client that uses the credentials in a machine's data directory. */
export function machineAdmin(dataDir: string): AdminClient {
  const config = loadConfig(nodeConfigSchema, { file: nodePaths(dataDir).configFile });
  const security = loadSecurityFromSettings(config);
  return new AdminClient({ addresses: knownPmAddresses(config), security, env: systemEnv(silentLog) });
}

/** Returns the pid of the machine's node with this number. */
export function localNodePid(dataDir: string, number: number): number {
  const directory = number === 1 ? dataDir : join(dataDir, 'nodes', `${number}`);
  return Number(readFileSync(join(directory, 'pid'), 'utf8'));
}

/** Waits until no operation is running, and every slot of the default table has `replicas` voters. */
export function waitUntilSettled(admin: AdminClient, replicas: number): Promise<void> {
  const isSettled = async (): Promise<boolean> =>
    (await admin.listOperations()).every(({ state }) => state !== 'running') &&
    (await admin.listSlots('default')).every(
      ({ asWished, voterNodeIds }) => asWished && voterNodeIds.length === replicas,
    );
  return within(`all slots have ${replicas} replicas`, isSettled, undefined, POLL_MS);
}

/** Splits the default table and spreads its slots over all nodes, as docs/guides/nodes.md describes. */
export async function spreadDefaultTable(admin: AdminClient, slots: number, replicas: number): Promise<void> {
  await waitUntilSettled(admin, replicas);
  await retry(() => admin.setTableSlots({ table: 'default', slots }), undefined, POLL_MS);
  await waitUntilSettled(admin, replicas);
  await retry(() => admin.rebalance({ dryRun: false }), undefined, POLL_MS);
  await waitUntilSettled(admin, replicas);
}
