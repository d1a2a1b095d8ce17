/** Tests which address a node advertises after its network has changed. */
import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import type { NetworkInterfaceInfo } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { currentAddress } from '../../src/cli/config/local-address.js';
import { nodePaths, prependSeed, withCurrentAddress } from '../../src/cli/config/node-directory.js';
import { nodeConfigSchema } from '../../src/node/config/config.js';
import { temporaryDirectory } from '../../testkit/directories.js';

function interfaceWith(address: string): NetworkInterfaceInfo[] {
  return [
    {
      address,
      cidr: `${address}/24`,
      family: 'IPv4',
      internal: address === '127.0.0.1',
      netmask: '',
      mac: '',
    },
  ];
}

test("an address is kept while the machine has it, and else replaced, preferably by one in a peer's subnet", () => {
  const interfaces = {
    lo: interfaceWith('127.0.0.1'),
    eth0: interfaceWith('192.168.1.5'),
    eth1: interfaceWith('10.9.9.5'),
  };
  assert.equal(currentAddress('10.9.9.5', [], interfaces, 'eth0'), '10.9.9.5');
  assert.equal(currentAddress('10.0.0.5', ['db1', '10.0.0.1'], interfaces, 'eth0'), '192.168.1.5');
  assert.equal(currentAddress('10.0.0.5', ['10.9.9.1'], interfaces, 'eth0'), '10.9.9.5');
  assert.equal(currentAddress('10.0.0.5', [], { lo: interfaces.lo }, undefined), undefined);
});

test('only an address that once belonged to the machine is replaced', async (t) => {
  const dataDir = temporaryDirectory(t);
  const old = '192.0.2.1';
  const advertised = (settings: object): readonly unknown[] => {
    const given = { dataDir, host: '192.0.2.7', advertiseHost: old, machine: old, pm: ['192.0.2.9:9300'] };
    const { advertiseHost, machine } = withCurrentAddress(nodeConfigSchema.parse({ ...given, ...settings }));
    return [advertiseHost, machine];
  };
  assert.deepEqual(advertised({}), [old, old], 'it may be behind NAT');
  assert.deepEqual(
    advertised({ pm: [`${old}:9300`] }),
    ['192.0.2.7', '192.0.2.7'],
    'written by an earlier init',
  );
  await writeFile(join(dataDir, 'local-address'), `${old}\n`);
  assert.deepEqual(advertised({ machine: 'rack-1' }), ['192.0.2.7', 'rack-1']);
  assert.deepEqual(advertised({ advertiseHost: '198.51.100.1' }), ['198.51.100.1', old]);
  assert.deepEqual(advertised({ advertiseHost: 'db1.test' }), ['db1.test', old]);
  await writeFile(join(dataDir, 'node.yaml'), 'pm: [a:1, b:1]\n');
  assert.deepEqual(prependSeed('b:1', nodePaths(dataDir)), ['b:1', 'a:1']);
});
