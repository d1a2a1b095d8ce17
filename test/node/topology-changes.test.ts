/** A node takes a change of the topology without the rest: on the wire, on its disk and in its view it comes to the same as the whole would. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TABLE_CHANGES_LEVEL } from '../../src/cluster/features.js';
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
/** Of a topology with room for some changes. */
const SLOTS = 300;

function messageOf(before: Topology, after: Topology): Buffer {
  return responseSerialize({ change: encodeTopologyChange(diffTopology(before, after)) });
}

test('changes on the wire lead to the same topology; nodes of the release before get what they can read', () => {
  for (const level of [TABLE_CHANGES_LEVEL - 1, TABLE_CHANGES_LEVEL]) {
    const history = new TopologyHistory(level, 4, level);
    let heard = history.topology;
    for (let count = 0; count < 200; count++) {
      const { change } = responseDeserialize(messageOf(history.topology, history.next())) as SessionResponse;
      if (level < TABLE_CHANGES_LEVEL) assert.deepEqual(change!.tableChanges, []);
      heard = applyTopologyChange(heard, decodeTopologyChange(change!));
      assert.deepEqual(heard, history.topology);
    }
  }
});

test('a split, a merge or a move takes a few bytes on the wire and concerns few groups, however many slots the table has', () => {
  const history = new TopologyHistory(1, 2000);
  let view = new TopologyView(history.next(['split']));
  for (let count = 0; count < 30; count++) {
    const { length } = messageOf(history.topology, history.next(['split', 'merge', 'move']));
    assert.ok(length < 100, `${length} bytes`);
    view = new TopologyView(history.topology, view);
    assert.ok(view.differingGroupIds.length <= 1, `${view.differingGroupIds.length} groups differ`);
  }
});

test('starts of a table by range cross the wire as the bytes that they are', () => {
  const { topology } = new TopologyHistory(1, 1);
  const table: TableInfo = { ...topology.tables[0]!, by: 'range' };
  const members = [{ nodeId: 1, incarnation: 0 }];
  const split = tableAfterSplit(table, { groupId: 1, at: '\x00\xff', sisterId: 2 }, members);
  const before = { ...topology, tables: [table] };
  const after = { ...topology, epoch: 2, tables: [split] };
  const { change } = responseDeserialize(messageOf(before, after)) as SessionResponse;
  assert.deepEqual(applyTopologyChange(before, decodeTopologyChange(change!)), after);
});

test('a view that follows another answers as a new one does, and so do all before it', () => {
  const history = new TopologyHistory(2, 6);
  const views = [new TopologyView(history.topology)];
  const replies = (view: TopologyView) => ({
    places: Array.from({ length: history.lastGroupId + 2 }, (_, groupId) => view.locate(groupId)),
    on: new Set(view.groupsOnNode(2).map(({ group }) => group.groupId)),
    survivors: new Map(view.survivors()),
    layout: view.layout,
  });
  for (let count = 0; count < 150; count++) {
    // As a node does that has heard from a slot before it hears from PM.
    const before = count % 7 === 0 ? views.at(-2) : views.at(-1);
    const view = new TopologyView(history.next(), before);
    assert.deepEqual(replies(view), replies(new TopologyView(view.topology)));
    views.push(view);
  }
  for (const view of views) assert.deepEqual(replies(view), replies(new TopologyView(view.topology)));
});

test('a power cut at any moment leaves the topology that was saved last, or the one being saved', async () => {
  const rng = seededRandom(3, 1);
  const history = new TopologyHistory(3, SLOTS);
  let files = new SimFiles();
  let changeFiles = 0;
  await new TopologyFile(files).save(history.topology);
  for (let effectsMax = 1; effectsMax < 60; effectsMax++) {
    let saved = (await readTopology(files))!;
    await new Promise<void>((cut) => {
      let effects = 0;
      const file = new TopologyFile(
        files.incarnation((_, run) => (++effects > effectsMax ? cut() : queueMicrotask(run))),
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

test('a node that stops leaves all in topology.json, and what an earlier version writes there counts', async () => {
  const [files, history] = [new SimFiles(), new TopologyHistory(4, SLOTS)];
  await (await savedWithChanges(files, history)).close();
  assert.deepEqual(await readJson(files, TOPOLOGY_FILE), history.topology);
  assert.deepEqual(await files.list(TOPOLOGY_CHANGES_DIRECTORY), []);
  await savedWithChanges(files, history);
  await writeJson(files, TOPOLOGY_FILE, history.next());
  assert.deepEqual(await readTopology(files), history.topology);
});

test('on a full disk a change waits and a stop succeeds; a damaged change is refused by name', async () => {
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
  await assert.rejects(readTopology(files), new RegExp(`topology-changes/${epoch}.json is damaged`));
});

test('a topology that is saved once more, as after a full disk, leaves no change that leads nowhere', async () => {
  const [files, history] = [new SimFiles(), new TopologyHistory(6, SLOTS)];
  const file = await savedWithChanges(files, history);
  await file.save(history.topology);
  assert.deepEqual(await readTopology(files), history.topology);
});
