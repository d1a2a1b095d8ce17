/** Tests that a wildcard listen address is never advertised as an address to connect to. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clientLines, dashboardLines } from '../../src/cli/setup/node-setup.js';
import { nodeConfigSchema } from '../../src/node/config/config.js';
import type { AdminCluster } from '../../src/rpc/admin/admin-wire.js';
import { isWildcard, managerAddress, ownManagerAddress } from '../../src/rpc/placement/manager-addresses.js';

const WILDCARDS = ['0.0.0.0', '::', '[::]', '::0', '0:0:0:0:0:0:0:0'];

test('every spelling of a wildcard address is recognized, and no other address', () => {
  const others = ['::1', '[::1]', '10.0.0.0', '127.0.0.1', 'fd00::', 'localhost', '0.example'];
  assert.deepEqual([...WILDCARDS, ...others].filter(isWildcard), WILDCARDS);
});

test("a manager's own address matches its address in the topology", () => {
  for (const host of WILDCARDS) {
    const node = { host, managerPort: 9300 };
    assert.deepEqual([ownManagerAddress(node), managerAddress(node)], ['127.0.0.1:9300', '127.0.0.1:9300']);
    assert.equal(ownManagerAddress({ ...node, advertiseHost: 'db-1' }), 'db-1:9300');
  }
});

test('the startup output shows no wildcard address', () => {
  const cluster = { tables: [] } as unknown as AdminCluster;
  for (const host of WILDCARDS) {
    const config = nodeConfigSchema.parse({ name: 'a', host, manager: true });
    const screen = [...clientLines(cluster, config), ...dashboardLines(config)].join('\n');
    assert.match(screen, /local clients/);
    assert.ok(!screen.includes(host), screen);
  }
});
