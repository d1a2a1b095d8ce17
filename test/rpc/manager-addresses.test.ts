/** A wildcard address is for listening: no process gives it out as the place to connect to. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clientLines, dashboardLines } from '../../src/cli/setup/node-setup.js';
import { nodeConfigSchema } from '../../src/node/config/config.js';
import type { AdminCluster } from '../../src/rpc/admin/admin-wire.js';
import { isWildcard, managerAddress, ownManagerAddress } from '../../src/rpc/placement/manager-addresses.js';

const WILDCARDS = ['0.0.0.0', '::', '[::]', '::0', '0:0:0:0:0:0:0:0'];

test('each spelling of a wildcard is one, and no other address is', () => {
  const others = ['::1', '[::1]', '10.0.0.0', '127.0.0.1', 'fd00::', 'localhost', '0.example'];
  assert.deepEqual([...WILDCARDS, ...others].filter(isWildcard), WILDCARDS);
});

test('a manager names itself as the topology names it, so it never takes itself for another one', () => {
  for (const host of WILDCARDS) {
    const node = { host, managerPort: 9300 };
    assert.deepEqual([ownManagerAddress(node), managerAddress(node)], ['127.0.0.1:9300', '127.0.0.1:9300']);
    assert.equal(ownManagerAddress({ ...node, advertiseHost: 'db-1' }), 'db-1:9300');
  }
});

test("a machine's first screen shows no wildcard", () => {
  const cluster = { tables: [] } as unknown as AdminCluster;
  for (const host of WILDCARDS) {
    const config = nodeConfigSchema.parse({ name: 'a', host, manager: true });
    const screen = [...clientLines(cluster, config), ...dashboardLines(config)].join('\n');
    assert.match(screen, /clients here/);
    assert.ok(!screen.includes(host), screen);
  }
});
