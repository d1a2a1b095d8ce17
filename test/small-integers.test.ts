/**
 * Checks that small IDs and indexes that are read from disk or from PM are Smis (small integers) in V8. A
 * heap number in their place makes V8 change the layout of most of a node's objects and discard their
 * optimized code, which stalls clients.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { placementService } from '../src/rpc/placement/placement-wire.js';
import { decodeTopology, encodeTopology } from '../src/rpc/placement/topology-wire.js';
import { parseReclaimKey, reclaimKey } from '../src/slot/model/page-keys.js';
import { nodeIdOf, toMemberId } from '../src/slot/model/replica-descriptor.js';
import { createGeneration } from '../src/slot/model/value-body.js';
import { ByteReader, ByteWriter, toSmi } from '../src/util/bytes.js';

setFlagsFromString('--allow-natives-syntax');
const isSmi = new Function('value', 'return %IsSmi(value)') as (value: unknown) => boolean;

/** Combines two halves the way protobuf decodes an int64. */
const fromHalves = (high: number, low: number): number => low + high * 4294967296;

test('the test can distinguish a Smi from a heap number', () => {
  assert.equal(isSmi(fromHalves(0, 5)), false);
  assert.equal(isSmi(toSmi(fromHalves(0, 5))), true);
  for (const value of [2 ** 31, 2 ** 40 + 1, -(2 ** 31) - 1, 0.5, Number.NaN])
    assert.equal(toSmi(value), value);
});

test('a small u64 is decoded as a Smi', () => {
  for (const value of [0, 5, 2 ** 30, 2 ** 32 + 7, Number.MAX_SAFE_INTEGER]) {
    const read = new ByteReader(new ByteWriter().u64(value).finish()).u64();
    assert.equal(read, value);
    assert.equal(isSmi(read), value < 2 ** 31);
  }
});

test("a deleted key's generation and an initial member's ID are Smis", () => {
  assert(isSmi(parseReclaimKey(reclaimKey(3, createGeneration(70_000, 2, 9))).index));
  assert(isSmi(toMemberId(3, 0)));
  assert(isSmi(nodeIdOf(toMemberId(3, 5))));
});

test('the IDs in a topology from PM are Smis', () => {
  const member = { nodeId: 7, incarnation: 7 };
  const group = { groupId: 7, birthNodeIds: [7], members: [member] };
  const table = { tableId: 7, name: 't', slots: 1, replicas: 1, mode: 'quorum', groups: [group] } as const;
  const topology = encodeTopology({ clusterId: 'c', epoch: 7, nodes: [], tables: [table] });
  // Serialize and deserialize the message, because the test is about protobuf's number representation.
  const { responseSerialize, responseDeserialize } = placementService().Session!;
  const received = responseDeserialize(responseSerialize({ topology })) as { topology: typeof topology };
  const { tableId, groups } = decodeTopology(received.topology).tables[0]!;
  const { groupId, birthNodeIds, members } = groups[0]!;
  const { nodeId, incarnation } = members![0]!;
  for (const number of [tableId, groupId, ...birthNodeIds, nodeId, incarnation]) {
    assert.equal(number, 7);
    assert(isSmi(number));
  }
});
