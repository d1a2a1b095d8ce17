/**
 * Tests incremental topology changes. On the wire, on disk and in the view, applying a change must give the
 * same result as loading the whole topology.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TableInfo, Topology } from '../../src/cluster/topology.js';
import { applyTopologyChange, diffTopology } from '../../src/cluster/topology-change.js';
import { TOPOLOGY_CHANGES_DIRECTORY, TOPOLOGY_FILE } from '../../src/node/identity/data-directory.js';
import { readJson, writeJson } from '../../src/node/identity/json-files.js';
import { readTopology, TopologyFile } from '../../src/node/topology/topology-file.js';
import { TopologyView } from '../../src/node/topology/topology-view.js';
import { placementService, type SessionResponse } from '../../src/rpc/placement/placement-wire.js';
import { decodeTopologyChange, encodeTopologyChange } from '../../src/rpc/placement/topology-change-wire.js';
import { seededRandom } from '../../src/runtime/random.js';
import { tableAfterSplit } from '../../src/slot/model/table-layout.js';
import { isDiskFull } from '../../src/storage/disk-full.js';
import { SimFiles } from '../sim/sim-files.js';
import { TopologyHistory } from './topology-history.js';

const { responseSerialize, responseDeserialize } = placementService().Session!;
/** A topology large enough that several changes are saved as separate files. */
const SLOTS = 300;

function messageOf(before: Topology, after: Topology): Buffer {
  return responseSerialize({ change: encodeTopologyChange(diffTopology(before, after)) });
}

test('changes on the wire reproduce the topology', () => {
  for (const seed of [5, 6]) {
    const history = new TopologyHistory(seed, 4);
    let received = history.topology;
    for (let count = 0; count < 200; count++) {
      const { change } = responseDeserialize(messageOf(history.topology, history.next())) as SessionResponse;
      received = applyTopologyChange(received, decodeTopologyChange(change!));
      assert.deepEqual(received, history.topology);
    }
  }
});

test('a split, merge or move takes few bytes and affects few groups, regardless of the number of slots', () => {
  const history = new TopologyHistory(1, 2000);
  let view = new TopologyView(history.next(['split']));
  for (let count = 0; count < 30; count++) {
    const { length } = messageOf(history.topology, history.next(['split', 'merge', 'move']));
    assert.ok(length < 100, `${length} bytes`);
    view = new TopologyView(history.topology, view);
    assert.ok(view.differingGroupIds.length <= 1, `${view.differingGroupIds.length} groups differ`);
  }
});

test('the start keys of a range-partitioned table are sent as raw bytes', () => {
  const { topology } = new TopologyHistory(1, 1);
  const table: TableInfo = { ...topology.tables[0]!, by: 'range' };
  const members = [{ nodeId: 1, incarnation: 0 }];
  const split = tableAfterSplit(table, { groupId: 1, at: '\x00\xff', sisterId: 2 }, members);
  const before = { ...topology, tables: [table] };
  const after = { ...topology, epoch: 2, tables: [split] };
  const { change } = responseDeserialize(messageOf(before, after)) as SessionResponse;
  assert.deepEqual(applyTopologyChange(before, decodeTopologyChange(change!)), after);
});

test('an incrementally built view equals a new one, and does not change earlier views', () => {
  const history = new TopologyHistory(2, 6);
  const views = [new TopologyView(history.topology)];
  const replies = (view: TopologyView) => ({
    locations: Array.from({ length: history.lastGroupId + 2 }, (_, groupId) => view.locate(groupId)),
    on: new Set(view.groupsOnNode(2).map(({ group }) => group.groupId)),
    survivors: new Map(view.survivors()),
    layout: view.layout,
  });
  for (let count = 0; count < 150; count++) {
    // Sometimes build on an older view, as a node does when it learns of a change from a slot before it does
    // from PM.
    const before = count % 7 === 0 ? views.at(-2) : views.at(-1);
    const view = new TopologyView(history.next(), before);
    assert.deepEqual(replies(view), replies(new TopologyView(view.topology)));
    views.push(view);
  }
  for (const view of views) assert.deepEqual(replies(view), replies(new TopologyView(view.topology)));
});

test('a power loss at any point leaves the last saved topology or the one being saved', async () => {
  const rng = seededRandom(3, 1);
  const history = new TopologyHistory(3, SLOTS);
  let files = new SimFiles();
  let changeFiles = 0;
  await new TopologyFile(files).save(history.topology);
  for (let operationsMax = 1; operationsMax < 60; operationsMax++) {
    let saved = (await readTopology(files))!;
    await new Promise<void>((crash) => {
      let operations = 0;
      const file = new TopologyFile(
        files.incarnation((_, run) => (++operations > operationsMax ? crash() : queueMicrotask(run))),
      );
      void file.read().then(async () => {
        for (;;) {
          await file.save(history.next());
          saved = history.topology;
        }
      });
    });
    files.crash(rng, 'torn');
    files = files.incarnation();
    const found = await readTopology(files);
    assert.deepEqual(found, found?.epoch === saved.epoch ? saved : history.topology);
    changeFiles += (await files.list(TOPOLOGY_CHANGES_DIRECTORY)).length;
  }
  assert.ok(changeFiles > 0);
});

async function savedWithChanges(files: SimFiles, history: TopologyHistory): Promise<TopologyFile> {
  const file = new TopologyFile(files);
  for (let count = 0; count < 3; count++) await file.save(history.next(['move']));
  assert.equal((await files.list(TOPOLOGY_CHANGES_DIRECTORY)).length, 2);
  return file;
}

test('a clean shutdown writes everything to topology.json, and a file written by an earlier version takes precedence', async () => {
  const [files, history] = [new SimFiles(), new TopologyHistory(4, SLOTS)];
  await (await savedWithChanges(files, history)).close();
  assert.deepEqual(await readJson(files, TOPOLOGY_FILE), history.topology);
  assert.deepEqual(await files.list(TOPOLOGY_CHANGES_DIRECTORY), []);
  await savedWithChanges(files, history);
  await writeJson(files, TOPOLOGY_FILE, history.next());
  assert.deepEqual(await readTopology(files), history.topology);
});

test('a full disk fails a save but not a shutdown, and a corrupt change file is reported by name', async () => {
  const [files, history] = [new SimFiles(), new TopologyHistory(5, SLOTS)];
  const file = await savedWithChanges(files, history);
  const { epoch } = history.topology;
  files.capacityBytes = 0;
  await assert.rejects(file.save(history.next(['move'])), isDiskFull);
  await file.close();
  files.capacityBytes = 2 ** 30;
  await file.save(history.topology);
  assert.deepEqual(await readTopology(files), history.topology);
  files.corrupt(`${TOPOLOGY_CHANGES_DIRECTORY}/${epoch}.json`, () => Buffer.from('{}'));
  await assert.rejects(readTopology(files), new RegExp(`topology-changes/${epoch}.json is corrupt`));
});

test('saving the same topology again leaves the stored changes consistent', async () => {
  const [files, history] = [new SimFiles(), new TopologyHistory(6, SLOTS)];
  const file = await savedWithChanges(files, history);
  await file.save(history.topology);
  assert.deepEqual(await readTopology(files), history.topology);
});
