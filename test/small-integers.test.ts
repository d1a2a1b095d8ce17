/**
 * Ids and indexes that come back from the disk or from PM are small integers to V8 too, where they are small. One that was not made it lay
 * out most objects of a node anew and throw away their compiled code, when the first large key was removed: others waited twice as long.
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
const isSmall = new Function('value', 'return %IsSmi(value)') as (value: unknown) => boolean;

/** As protobuf puts an int64 together. */
const fromHalves = (high: number, low: number): number => low + high * 4294967296;

test('the test can tell them apart', () => {
  assert.equal(isSmall(fromHalves(0, 5)), false);
  assert.equal(isSmall(toSmi(fromHalves(0, 5))), true);
  for (const value of [2 ** 31, 2 ** 40 + 1, -(2 ** 31) - 1, 0.5, Number.NaN])
    assert.equal(toSmi(value), value);
});

test('eight bytes that hold little', () => {
  for (const value of [0, 5, 2 ** 30, 2 ** 32 + 7, Number.MAX_SAFE_INTEGER]) {
    const read = new ByteReader(new ByteWriter().u64(value).finish()).u64();
    assert.equal(read, value);
    assert.equal(isSmall(read), value < 2 ** 31);
  }
});

test("a dead key's generation, and a member of the birth set", () => {
  assert(isSmall(parseReclaimKey(reclaimKey(3, createGeneration(70_000, 2, 9))).index));
  assert(isSmall(toMemberId(3, 0)));
  assert(isSmall(nodeIdOf(toMemberId(3, 5))));
});

test('what PM tells of groups', () => {
  const member = { nodeId: 7, incarnation: 7 };
  const group = { groupId: 7, birthNodeIds: [7], members: [member] };
  const table = { tableId: 7, name: 't', slots: 1, replicas: 1, mode: 'quorum', groups: [group] } as const;
  const topology = encodeTopology({ clusterId: 'c', epoch: 7, nodes: [], tables: [table] });
  // Sent and received: what protobuf makes of a number is the point.
  const { responseSerialize, responseDeserialize } = placementService().Session!;
  const received = responseDeserialize(responseSerialize({ topology })) as { topology: typeof topology };
  const { tableId, groups } = decodeTopology(received.topology).tables[0]!;
  const { groupId, birthNodeIds, members } = groups[0]!;
  const { nodeId, incarnation } = members![0]!;
  for (const number of [tableId, groupId, ...birthNodeIds, nodeId, incarnation]) {
    assert.equal(number, 7);
    assert(isSmall(number));
  }
});
