/** Tests the DNS cache in virtual time, with a slow, failing or healthy resolver. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DnsCache, grpcTarget } from '../../src/rpc/grpc/dns-cache.js';
import { pause } from '../../src/runtime/env.js';
import { VirtualClock } from '../pm/virtual-env.js';

function resolver() {
  const clock = new VirtualClock();
  const { env } = clock.env(1);
  const dns = { delayMs: 5000, address: '10.0.0.1' as string | undefined, lookups: 0 };
  const names = new DnsCache(env, async () => {
    dns.lookups++;
    await pause(env, dns.delayMs);
    if (dns.address === undefined) throw new Error('EAI_AGAIN');
    return [dns.address];
  });
  /** Returns the result of `resolve` after `forMs`, or undefined if it is still pending. */
  const within = async (forMs: number): Promise<string | undefined> => {
    let result: string | undefined;
    void names
      .resolve('db1')
      .then(String, String)
      .then((text) => {
        result = text;
      });
    await clock.pass(forMs);
    return result;
  };
  return { dns, within, clock };
}

test('only the first use of a name waits for a slow resolver, and callers share one lookup', async () => {
  const { dns, within, clock } = resolver();
  assert.equal(await within(2000), undefined);
  assert.deepEqual([await within(3000), dns.lookups], ['10.0.0.1', 1]);
  await clock.pass(1000);
  dns.address = '10.0.0.2';
  assert.equal(await within(300), '10.0.0.1');
  await clock.pass(6000);
  assert.equal(await within(300), '10.0.0.2');
});

test('a fast resolver takes effect immediately, and the last address is kept if the resolver fails', async () => {
  const { dns, within } = resolver();
  Object.assign(dns, { delayMs: 5, address: undefined });
  assert.equal(await within(1000), 'Error: EAI_AGAIN');
  for (const [address, expected] of [
    ['10.0.0.1', '10.0.0.1'],
    ['10.0.0.2', '10.0.0.2'],
    [undefined, '10.0.0.2'],
  ]) {
    dns.address = address;
    assert.equal(await within(1000), expected);
  }
});

test('IP addresses bypass the cache', () => {
  assert.deepEqual(['10.0.0.1:1', '[::1]:1', 'db1:1'].map(grpcTarget), [
    '10.0.0.1:1',
    '[::1]:1',
    'talus-host:db1:1',
  ]);
});
