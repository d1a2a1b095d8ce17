/**
 * Tests real transports on loopback whose ports change: they find each other by node ID, hold off clones, and
 * exchange run marks.
 */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { Boot } from '../../src/cluster/topology.js';
import { loadSecurity } from '../../src/rpc/security/credentials.js';
import { exchangeAddresses } from '../../src/rpc/services/address-service.js';
import { Discovery } from '../../src/rpc/services/discovery.js';
import { startPeerServer } from '../../src/rpc/services/peer-server.js';
import { AddressBook } from '../../src/rpc/transport/address-book.js';
import { GrpcTransport, type GrpcTransportOptions } from '../../src/rpc/transport/grpc-transport.js';
import type { RunMark, RunMarks } from '../../src/rpc/transport/run-marks.js';
import type { PeerAddress } from '../../src/rpc/transport/transport.js';
import { seededRandom } from '../../src/runtime/random.js';
import { until } from '../../testkit/wait.js';
import { loopbackEnv } from './loopback.js';

const limit = { timeout: 300_000 };
const host = '127.0.0.1';
const security = loadSecurity({ clusterToken: 'secret' });

interface NodeOptions extends Pick<GrpcTransportOptions, 'runMarks' | 'hostNames' | 'limits'> {
  readonly seeds?: readonly string[];
  readonly pmAddress?: string;
}

async function startNode(t: TestContext, nodeId: number, boot: Boot, options: NodeOptions = {}) {
  const env = loopbackEnv();
  const addressBook = new AddressBook();
  const ownLocation = { nodeId, bootNumber: boot.number, host, peerPort: 0, managerPort: 0 };
  const warnings: string[] = [];
  const log = {
    ...env.log,
    warn: (_message: string, fields?: object) => void warnings.push(JSON.stringify(fields)),
  };
  const outdated: string[] = [];
  const transport = new GrpcTransport({
    ...{ env: { ...env, log }, security, addressBook, limits: { connectTimeoutMs: 30_000 }, ...options },
    identity: { clusterId: 'test', nodeId, boot, location: ownLocation },
    onOutdated: (reason) => void outdated.push(reason),
  });
  const pmAddresses = new Set<string>();
  const discovery = new Discovery({
    ...{
      env,
      security,
      addressBook,
      ownLocation,
      clusterId: 'test',
      bootId: boot.id,
      seeds: options.seeds ?? [],
    },
    peerAddresses: () => transport.dialedAddresses,
    isFullyConnected: () => transport.areAllPeersUp,
    pmAddress: () => options.pmAddress,
    onPmAddress: (address) => void pmAddresses.add(address),
  });
  const server = await startPeerServer({
    host,
    port: 0,
    security,
    transport,
    exchangeAddresses: discovery.handle,
  });
  ownLocation.peerPort = server.port;
  let closing: Promise<void> | undefined;
  const close = (): Promise<void> => {
    discovery.close();
    closing ??= transport.close().then(() => server.close());
    return closing;
  };
  t.after(close);
  const address: PeerAddress = { nodeId, host, port: server.port, boot };
  return {
    transport,
    discovery,
    address,
    at: `${host}:${server.port}`,
    close,
    warnings,
    outdated,
    pmAddresses,
  };
}

const boot = (number: number, id = `a${number}`): Boot => ({ number, id });

test('a peer that has moved is dialed at the address in its greeting', limit, async (t) => {
  const [one, old] = [await startNode(t, 1, boot(1)), await startNode(t, 2, boot(1))];
  const topology = [one.address, old.address];
  await old.close();
  one.transport.setPeers(topology);
  const moved = await startNode(t, 2, boot(2));
  moved.transport.setPeers(topology);
  await until(() => one.transport.areAllPeersUp);
  one.transport.setPeers(topology);
  assert.deepEqual([one.transport.areAllPeersUp, one.transport.dialedAddresses], [true, [moved.at]]);
  // A member is dialed even if another node has taken over its address in the topology.
  one.transport.setPeers([one.address], [], [1, 2]);
  assert.deepEqual(one.transport.dialedAddresses, [moved.at]);
  one.transport.setPeers([one.address], [2], [1]);
  assert.deepEqual(one.transport.dialedAddresses, []);
});

test('any subset of nodes may move, if each moved node is given one reachable address', limit, async (t) => {
  const random = seededRandom(1);
  const ids = [1, 2, 3, 4];
  const nodes = await Promise.all(ids.map((id) => startNode(t, id, boot(1))));
  // The topology is never updated, as if no manager could be elected.
  const topology = nodes.map(({ address }) => address);
  for (const node of nodes) {
    node.transport.setPeers(topology);
    node.discovery.start();
  }
  for (let round = 2; round <= 4; round++) {
    const moving = ids.filter(() => round === 2 || random.float() < 0.6);
    for (const id of moving) await nodes[id - 1]!.close();
    const running = nodes.filter(({ address }) => !moving.includes(address.nodeId));
    for (const id of moving) {
      const seeds = running.length === 0 ? [] : [running[random.u32() % running.length]!.at];
      const node = await startNode(t, id, boot(round), { seeds });
      node.transport.setPeers(topology);
      node.discovery.start();
      nodes[id - 1] = node;
      running.push(node);
    }
    await until(() => nodes.every(({ transport }) => transport.areAllPeersUp));
    const others = nodes.slice(1).map(({ at }) => at);
    assert.deepEqual([...nodes[0]!.transport.dialedAddresses].sort(), others.sort());
  }
});

test(
  'the address service identifies a node, and shares addresses only within its cluster',
  limit,
  async (t) => {
    const node = await startNode(t, 1, boot(3), { pmAddress: 'pm.test:9300' });
    const caller = { security, env: loopbackEnv() };
    const exchange = (clusterId: string, from = caller) =>
      exchangeAddresses(
        node.at,
        from,
        { clusterId, known: { nodes: [], pmAddress: `${clusterId}:1` } },
        30_000,
      );
    assert.deepEqual(await exchange('other'), { clusterId: 'test', nodeId: 1, bootId: 'a3', known: null });
    assert.equal(await exchange('test', { ...caller, security: loadSecurity({}) }), undefined);
    assert.equal(node.pmAddresses.size, 0);
    assert.equal((await exchange('test'))?.known?.pmAddress, 'pm.test:9300');
    assert.deepEqual([...node.pmAddresses], ['test:1']);
  },
);

test('a reported address is tried first, but never displaces the one that a peer has announced', () => {
  const book = new AddressBook();
  const location = (bootNumber: number, peerPort: number) => ({
    nodeId: 2,
    bootNumber,
    host,
    peerPort,
    managerPort: 0,
  });
  const ports = (number: number) =>
    book.candidates(2, { nodeId: 2, host, port: 1, boot: boot(number) }).map(({ port }) => port);
  book.recordAnnounced(location(5, 2));
  book.recordReported(location(6, 3));
  book.recordReported(location(4, 4));
  assert.deepEqual([ports(4), ports(5), ports(6)], [[3, 2], [3, 2, 1], [1]]);
});

test(
  'a later start is held off while the earlier one is connected, and accepted once that has gone',
  limit,
  async (t) => {
    const [one, original] = [await startNode(t, 1, boot(1)), await startNode(t, 2, boot(1))];
    const topology = [one.address, original.address];
    for (const { transport } of [one, original]) transport.setPeers(topology);
    await until(() => one.transport.areAllPeersUp && original.transport.areAllPeersUp);
    const clone = await startNode(t, 2, boot(2));
    clone.transport.setPeers(topology);
    await until(() => clone.warnings.some((text) => /boot counter 2 may be a clone/.test(text)));
    assert.deepEqual([one.transport.dialedAddresses, clone.transport.areAllPeersUp], [[original.at], false]);
    // The original can still reconnect.
    await clone.close();
    original.transport.setPeers([]);
    original.transport.setPeers(topology);
    await until(() => original.transport.areAllPeersUp || original.outdated.length > 0);
    assert.deepEqual(original.outdated, []);
    const successor = await startNode(t, 2, boot(2));
    successor.transport.setPeers(topology);
    await original.close();
    await until(() => one.transport.areAllPeersUp && one.transport.dialedAddresses[0] === successor.at);
  },
);

test("a peer repeats a node's last run mark to that node's next process", limit, async (t) => {
  const marks = () => {
    const seen = new Map<number, RunMark>();
    const checked: RunMark[] = [];
    const runMarks = {
      own: undefined as RunMark | undefined,
      onAdvance: () => {},
      lastSeen: (peer) => seen.get(peer),
      recordSeen: (peer, mark) => void seen.set(peer, mark),
      checkOwn: (_peer, mark) => void checked.push(mark),
    } satisfies RunMarks;
    return { runMarks, seen, checked };
  };
  const [ofPeer, ofFirst, ofSecond] = [marks(), marks(), marks()];
  ofFirst.runMarks.own = { ...boot(1), tick: 0 };
  const [peer, first] = [await startNode(t, 1, boot(1), ofPeer), await startNode(t, 2, boot(1), ofFirst)];
  peer.transport.setPeers([first.address]);
  await until(() => ofPeer.seen.get(2)?.tick === 0);
  ofFirst.runMarks.own = { ...boot(1), tick: 7 };
  ofFirst.runMarks.onAdvance();
  await until(() => ofPeer.seen.get(2)?.tick === 7);
  await first.close();
  peer.transport.setPeers([(await startNode(t, 2, boot(2), ofSecond)).address]);
  await until(() => peer.transport.areAllPeersUp);
  assert.deepEqual(ofSecond.checked[0], { ...boot(1), tick: 7 });
});

test(
  'a peer is reached by name although the lookup takes longer than the connect deadline',
  limit,
  async (t) => {
    let lookups = 0;
    const resolve = async (): Promise<readonly string[]> => {
      if (++lookups === 1) throw new Error('EAI_AGAIN');
      await new Promise((done) => setTimeout(done, 1100));
      return [host];
    };
    const one = await startNode(t, 1, boot(1), {
      hostNames: { resolve },
      limits: { connectTimeoutMs: 1000 },
    });
    const two = await startNode(t, 2, boot(1));
    one.transport.setPeers([{ ...two.address, host: 'localhost' }]);
    await until(() => one.transport.areAllPeersUp);
    assert.match(one.warnings[0]!, /cannot resolve localhost: EAI_AGAIN/);
  },
);

test(
  'a peer that stays down is logged once for each reason, even if the reasons alternate',
  limit,
  async (t) => {
    let attempts = 0;
    const hostNames = { resolve: () => Promise.reject(new Error(`reason ${++attempts % 2}`)) };
    const limits = { reconnectDelayMaxMs: 20 };
    const { transport, warnings } = await startNode(t, 1, { id: 'a', number: 1 }, { hostNames, limits });
    transport.setPeers([{ nodeId: 2, host: 'peer.invalid', port: 1 }]);
    await until(() => attempts > 6);
    assert.equal(warnings.length, 2);
  },
);
