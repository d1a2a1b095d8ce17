/**
 * Tests the binlog inspection tool: it reports the corruption that recovery would find, prints the frames,
 * and modifies nothing.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { formatDumpLine, frameToLines } from '../../src/node/disk/binlog-dump.js';
import { encodeMembershipChange } from '../../src/raft/membership.js';
import { encodeSnapshotRecord } from '../../src/slot/checkpoint/state-switch.js';
import { encodeEntry } from '../../src/slot/model/log-entry.js';
import { encodeDescriptor, toMemberId } from '../../src/slot/model/replica-descriptor.js';
import type { BinlogRecord } from '../../src/storage/binlog/binlog.js';
import { inspectBinlog } from '../../src/storage/binlog/inspect.js';
import { encodeMark, SYNC_MARK_FILE } from '../../src/storage/binlog/sync-mark.js';
import { SimFiles } from '../sim/sim-files.js';
import { append, descriptor, entryRange, hardState, open } from './log-model.js';

async function writeLog(
  batches: readonly (readonly BinlogRecord[])[],
  segmentBytes = 1e6,
): Promise<SimFiles> {
  const files = new SimFiles();
  const { binlog } = await open(files, undefined, { segmentBytes, binlogBytesMax: 1e9 });
  for (const batch of batches) await binlog.append(batch);
  return files;
}

async function corruptionOf(files: SimFiles): Promise<readonly string[]> {
  return (await inspectBinlog(files, () => {})).corruption;
}

async function imageOf(files: SimFiles): Promise<string> {
  const names = await files.list('binlog');
  const all = await Promise.all(names.map((name) => files.readFile(`binlog/${name}`)));
  return names.map((name, i) => `${name}=${all[i]!.toString('hex')}`).join();
}

test('an intact binlog has no corruption, even while it is open', async () => {
  const files = await writeLog([
    [descriptor(1), descriptor(2)],
    [append(1, entryRange(1, 3, 1))],
    [hardState(2, 4, 9)],
  ]);
  const found = await inspectBinlog(files, () => {});
  assert.deepEqual([found.corruption, found.frames, found.replicas, found.segments], [[], 4, 2, 1]);
});

test('reports each kind of corruption with its file and offset, without modifying any file', async () => {
  const batches: BinlogRecord[][] = [[descriptor(1)], [append(1, entryRange(1, 3, 1))]];
  for (let i = 1; i <= 120; i++) batches.push([hardState(1, i, 1)]);
  const cases: readonly (readonly [RegExp, (files: SimFiles) => void | Promise<void>])[] = [
    [
      /00000001\.seg at offset \d+: the binlog is corrupt; a frame that belongs to replica 1 is unreadable/,
      (files) => flip(files, '00000001', 120),
    ],
    [
      /00000002\.seg at offset 0: the binlog is corrupt; frames that could belong to any replica are unreadable or missing/,
      (files) => flip(files, '00000002', 3),
    ],
    [/00000001\.seg is missing/, (files) => files.remove('binlog/00000001.seg')],
    [/00000002\.seg is missing/, (files) => files.remove('binlog/00000002.seg')],
    [
      /00000002\.seg has the wrong length: it ends at offset 32, expected \d+/,
      (files) => {
        files.corrupt('binlog/00000002.seg', (bytes) => bytes.subarray(0, 32));
      },
    ],
  ];
  for (const [message, corrupt] of cases) {
    const files = await writeLog(batches, 500);
    await corrupt(files);
    const before = await imageOf(files);
    assert.match((await corruptionOf(files)).join('\n'), message);
    assert.equal(await imageOf(files), before);
  }
  const files = await writeLog(batches, 500);
  const newest = (await files.list('binlog')).at(-1)!;
  await files.remove(`binlog/${newest}`);
  assert.match((await corruptionOf(files)).join(), new RegExp(`${newest} is missing`));
});

function flip(files: SimFiles, segment: string, at: number): void {
  files.corrupt(`binlog/${segment}.seg`, (bytes) => {
    bytes[at]! ^= 0x40;
    return bytes;
  });
}

for (const fault of ['corrupt', 'missing'])
  test(`a ${fault} last batch that was synced is corruption`, async () => {
    const files = await writeLog([[descriptor(1)], [append(1, entryRange(1, 3, 1))]]);
    let last = { offset: 0, endOffset: 0 };
    await inspectBinlog(files, (frame) => {
      last = frame;
    });
    await files.writeFileAtomic(SYNC_MARK_FILE, encodeMark({ segment: 1, offset: last.endOffset }));
    assert.deepEqual(await corruptionOf(files), []);
    if (fault === 'corrupt') flip(files, '00000001', last.endOffset - 1);
    else files.corrupt('binlog/00000001.seg', (bytes) => bytes.subarray(0, last.offset));
    assert.match(String(await corruptionOf(files)), /the binlog is corrupt/);
  });

test('a torn last batch is not corruption', async () => {
  const files = await writeLog([[descriptor(1)], [append(1, entryRange(1, 3, 1))]]);
  files.corrupt('binlog/00000001.seg', (bytes) => bytes.subarray(0, bytes.length - 3));
  const found = await inspectBinlog(files, () => {});
  assert.deepEqual(found.corruption, []);
  assert.ok(found.tornBytes > 0);
});

test('dump prints descriptors, hard states, snapshot records, membership changes and commands', async () => {
  const command = encodeEntry({
    featureLevel: 1,
    timeMs: 1_700_000_000_000,
    seedHigh: 1,
    seedLow: 2,
    bodies: [
      {
        kind: 'pipelined',
        commands: [[Buffer.from('SET'), Buffer.from('key:1'), Buffer.from([0, 0xff, 0x22, 0x41])]],
      },
      {
        kind: 'atomic',
        commands: [
          [Buffer.from('DEL'), Buffer.from('a b')],
          [Buffer.from('GET'), Buffer.from('x')],
        ],
      },
    ],
  });
  const change = encodeMembershipChange({
    kind: 'enterJoint',
    autoLeave: true,
    operations: [{ kind: 'voter', id: toMemberId(4, 2) }],
  });
  const encodedDescriptor = encodeDescriptor({
    groupId: 7,
    tableId: 0,
    slot: 3,
    memberId: 2,
    voters: [1, 2, 3],
  });
  const files = await writeLog([
    [{ kind: 'birth', replicaId: 5, descriptor: encodedDescriptor }],
    [
      append(5, [
        { index: 1, term: 2, kind: 'empty', data: Buffer.alloc(0) },
        { index: 2, term: 2, kind: 'command', data: command },
        { index: 3, term: 2, kind: 'configuration', data: change },
        { index: 4, term: 2, kind: 'command', data: Buffer.from('nonsense') },
      ]),
      hardState(5, 2, toMemberId(3, 1), 1),
    ],
    [{ kind: 'snapshot', replicaId: 5, index: 4, term: 2, metadata: encodeSnapshotRecord(12) }],
  ]);
  const lines: string[] = [];
  await inspectBinlog(files, (frame, segment) => {
    for (const line of frameToLines(frame, segment, {}))
      lines.push(formatDumpLine(line).replace(/@\d+/, '@'));
  });
  const at = 'binlog/00000001.seg @ replica 5';
  assert.deepEqual(lines, [
    `${at} birth [batch]: group 7, table 0, slot 3, member 2.0, voters 1.0 2.0 3.0`,
    `${at} entry [batch]: index 1, term 2, type empty`,
    `${at} entry [batch]: index 2, term 2, type command, timeMs 1700000000000, rules 1, atomic true, commands ` +
      '(SET key:1 "\\x00\\xff\\x22A") (DEL "a b") (GET x)',
    `${at} entry [batch]: index 3, term 2, type configuration, step enterJoint, changes voter:4.2`,
    `${at} entry [batch]: index 4, term 2, type command, unreadable unsupported log entry version 110; expected 1 or 2, data 6e6f6e73656e7365`,
    `${at} hardState: term 2, votedFor 3.1, commit 1`,
    `${at} snapshot [batch]: index 4, term 2, keepsSuffix true, state 12`,
  ]);
  const indexes: unknown[] = [];
  await inspectBinlog(files, (frame, segment) => {
    for (const { index } of frameToLines(frame, segment, { replicaId: 5, from: 3 })) indexes.push(index);
    assert.deepEqual(frameToLines(frame, segment, { replicaId: 6 }), []);
  });
  assert.deepEqual(indexes, [3, 4]);
});

test('like recovery, the inspection reports a segment that only the sync mark names', async () => {
  const files = await writeLog([[descriptor(1)]]);
  await files.writeFileAtomic(SYNC_MARK_FILE, encodeMark({ segment: 2, offset: 100 }));
  assert.match(String(await corruptionOf(files)), /00000002\.seg is missing/);
});

test('like recovery, the inspection reports a last segment that was used and is now blank', async () => {
  const files = await writeLog([[descriptor(1)]]);
  files.corrupt('binlog/00000001.seg', (bytes) => Buffer.alloc(bytes.length));
  assert.match(String(await corruptionOf(files)), /00000001\.seg at offset 0: the binlog is corrupt/);
  assert.notDeepEqual((await open(files)).corruption, []);
});
