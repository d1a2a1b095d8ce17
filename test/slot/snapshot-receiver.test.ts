/**
 * Tests the snapshot receiver message by message: which transfers it rejects, how it cleans up, and when it
 * installs.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Checkpointer } from '../../src/slot/checkpoint/checkpointer.js';
import { metaKey, nodeAreaRange, parseNodeKey, stateRange } from '../../src/slot/model/key-encoding.js';
import type { SnapshotAck, SnapshotMessage } from '../../src/slot/snapshot/codec.js';
import type { InstallOutcome, ReceivedSnapshot } from '../../src/slot/snapshot/install.js';
import { RECEIVED_CHUNKS_MAX, SnapshotReceiver } from '../../src/slot/snapshot/receiver.js';
import { RowChunker } from '../../src/slot/snapshot/row-stream.js';
import type { EngineRange } from '../../src/storage/engine/engine.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import { readAllRows } from '../../src/storage/engine/rows.js';
import { VirtualClock } from '../pm/virtual-env.js';
import { CHECKPOINT } from './state-harness.js';

const transferId = 't';
const configuration = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
const meta = { appliedIndex: 9, appliedTerm: 2, timeMs: 1, keys: 2, configuration };
const SILENCE_MS = 1000;

class ReceiverHarness {
  readonly clock = new VirtualClock();
  readonly engine = new MemoryEngine((_label, run) => {
    if (this.stuck) this.pending.push(run);
    else queueMicrotask(run);
  });
  readonly acks: string[] = [];
  readonly installed: ReceivedSnapshot[] = [];
  readonly checkpointer: Checkpointer;
  readonly receiver: SnapshotReceiver;
  readonly finished: Promise<boolean>;
  outcome: InstallOutcome = 'installed';
  diskLow = false;
  /** If true, engine operations block until `unstick` is called. */
  stuck = false;
  private readonly pending: (() => void)[] = [];

  constructor() {
    const { env } = this.clock.env(1);
    this.checkpointer = new Checkpointer(env, this.engine, CHECKPOINT, 0, (reason) =>
      assert.fail(String(reason)),
    );
    this.receiver = new SnapshotReceiver({
      env,
      engine: this.engine,
      checkpointer: this.checkpointer,
      silenceMs: SILENCE_MS,
      begin: { kind: 'begin', transferId, groupId: 1, from: 1, to: 2, term: 3, meta },
      sendAck: (ack) => void this.acks.push(formatAck(ack)),
      diskLow: () => this.diskLow,
      install: async (snapshot) => {
        if (this.outcome === 'installed') this.installed.push(snapshot);
        return this.outcome;
      },
    });
    this.finished = this.receiver.run();
  }

  async deliver(...messages: readonly SnapshotMessage[]): Promise<void> {
    for (const message of messages) {
      this.receiver.onMessage(message);
      await this.clock.pass(0);
    }
  }

  unstick(): void {
    this.stuck = false;
    for (const run of this.pending.splice(0)) run();
  }

  async rows(range: EngineRange): Promise<Buffer[]> {
    return (await readAllRows(this.engine, range)).map(([key]) => key);
  }

  /** Asserts that the transfer failed, and that the next checkpoint round deletes all of its rows. */
  async assertNothingLeft(): Promise<void> {
    assert.equal(await this.finished, false);
    await this.clock.settle(this.checkpointer.runRound());
    assert.deepEqual(await this.rows(nodeAreaRange('garbage')), []);
    assert.deepEqual(await this.rows({ from: stateRange(1).from, to: stateRange(9).to }), []);
  }
}

function formatAck(ack: SnapshotAck): string {
  if (ack.kind === 'written') return `written ${ack.sequence}`;
  return ack.kind === 'rejected' ? `rejected: ${ack.reason}` : ack.kind;
}

function stream(): {
  readonly chunks: SnapshotMessage[];
  readonly end: Extract<SnapshotMessage, { kind: 'end' }>;
} {
  const chunker = new RowChunker(10);
  for (const key of ['aaaaaaa', 'bbbbbbb'])
    chunker.add({ key: Buffer.from(key), value: Buffer.from(`of ${key}`) });
  const chunks = [...chunker.takeChunks(true)].map((bytes, i): SnapshotMessage => {
    return { kind: 'chunk', transferId, sequence: i + 1, bytes };
  });
  const { rows, checksum } = chunker;
  return { chunks, end: { kind: 'end', transferId, sequence: chunks.length, rows, checksum } };
}

test('marks the state ID as garbage first, then writes the rows and the metadata, and then installs', async () => {
  const harness = new ReceiverHarness();
  await harness.clock.pass(0);
  assert.deepEqual(harness.acks, ['written 0']);
  const [garbage] = await harness.rows(nodeAreaRange('garbage'));
  const stateId = parseNodeKey(garbage!);
  const { chunks, end } = stream();
  await harness.deliver(...chunks);
  assert.equal(harness.acks.at(-1), `written ${chunks.length}`);
  assert.equal((await harness.rows(stateRange(stateId))).length, 2);
  // Checkpoint rounds during the transfer must not delete its rows.
  await harness.clock.settle(harness.checkpointer.runRound());
  assert.equal((await harness.rows(stateRange(stateId))).length, 2);
  await harness.deliver(end);
  assert.equal(await harness.finished, true);
  assert.equal(harness.acks.at(-1), 'installed');
  const [snapshot] = harness.installed;
  assert.deepEqual([snapshot!.stateId, snapshot!.term, snapshot!.meta], [stateId, 3, meta]);
  assert.ok((await harness.rows(stateRange(stateId))).at(-1)!.equals(metaKey(stateId)));
});

test('an out-of-order or inconsistent stream aborts the transfer and leaves no rows', async () => {
  const { chunks, end } = stream();
  const invalidStreams: Readonly<Record<string, readonly SnapshotMessage[]>> = {
    'a gap': [chunks[0]!, chunks[2]!],
    'twice the same': [chunks[0]!, chunks[0]!],
    'an early end': [...chunks.slice(0, -1), end],
    'a chunk less': [...chunks.slice(0, -1), { ...end, sequence: chunks.length - 1 }],
    'a chunk after the end': [
      ...chunks,
      { ...end, rows: 3 },
      { ...chunks[0]!, sequence: chunks.length + 1 } as never,
    ],
    'another count': [...chunks, { ...end, rows: 3 }],
    'checksum mismatch': [...chunks, { ...end, checksum: end.checksum + 1 }],
    'no rows at all': [{ kind: 'chunk', transferId, sequence: 1, bytes: Buffer.alloc(8) }],
    'given up': [chunks[0]!, { kind: 'cancel', transferId }],
  };
  for (const [name, messages] of Object.entries(invalidStreams)) {
    const harness = new ReceiverHarness();
    await harness.clock.pass(0);
    await harness.deliver(...messages);
    assert.match(harness.acks.at(-1)!, /^rejected/, name);
    assert.deepEqual(harness.installed, [], name);
    await harness.assertNothingLeft();
  }
});

test('a silent sender causes a timeout, and a slow sender does not', async () => {
  const harness = new ReceiverHarness();
  const { chunks } = stream();
  for (const chunk of chunks) {
    await harness.clock.pass(SILENCE_MS * 0.9);
    await harness.deliver(chunk);
  }
  assert.equal(harness.acks.at(-1), `written ${chunks.length}`);
  await harness.clock.pass(SILENCE_MS * 2);
  assert.equal(harness.acks.at(-1), 'rejected: timed out waiting for the sender');
  await harness.assertNothingLeft();
});

test('keeps sending acknowledgments while a complete snapshot waits for the disk', async () => {
  const harness = new ReceiverHarness();
  await harness.clock.pass(0);
  const { chunks, end } = stream();
  await harness.deliver(...chunks);
  harness.stuck = true;
  await harness.deliver(end);
  const before = harness.acks.length;
  await harness.clock.pass(SILENCE_MS * 3);
  assert.ok(harness.acks.length >= before + 3);
  assert.equal(harness.acks.at(-1), `written ${chunks.length}`);
  harness.unstick();
  await harness.clock.pass(SILENCE_MS);
  assert.equal(await harness.finished, true);
});

test('rejects a sender that exceeds its window', async () => {
  const harness = new ReceiverHarness();
  await harness.clock.pass(0);
  harness.stuck = true;
  for (let sequence = 1; sequence <= RECEIVED_CHUNKS_MAX + 1; sequence++) {
    harness.receiver.onMessage({ kind: 'chunk', transferId, sequence, bytes: Buffer.alloc(1) });
  }
  assert.match(harness.acks.at(-1)!, /^rejected: unexpected chunk/);
  harness.unstick();
  await harness.assertNothingLeft();
});

test('a canceled transfer waits for its write in flight, so that no rows land after the cleanup', async () => {
  const harness = new ReceiverHarness();
  await harness.clock.pass(0);
  const { chunks } = stream();
  harness.stuck = true;
  await harness.deliver(...chunks.slice(0, 3));
  harness.receiver.cancel('enough');
  let isFinished = false;
  void harness.finished.then(() => {
    isFinished = true;
  });
  await harness.clock.pass(10);
  assert.equal(isFinished, false);
  harness.unstick();
  await harness.clock.pass(10);
  await harness.assertNothingLeft();
});

test('aborts the transfer if the disk fills up or the snapshot is no longer needed', async () => {
  const full = new ReceiverHarness();
  await full.clock.pass(0);
  full.diskLow = true;
  await full.deliver(...stream().chunks.slice(0, 1));
  assert.equal(full.acks.at(-1), 'rejected: the disk is nearly full');
  await full.assertNothingLeft();
  const late = new ReceiverHarness();
  await late.clock.pass(0);
  late.outcome = 'unwanted';
  const { chunks, end } = stream();
  await late.deliver(...chunks, end);
  assert.equal(late.acks.at(-1), 'rejected: no longer needed');
  await late.assertNothingLeft();
});

test('installation does not overlap with a checkpoint', async () => {
  const harness = new ReceiverHarness();
  await harness.clock.pass(0);
  const { chunks, end } = stream();
  let done: () => void = () => {};
  void harness.checkpointer.exclusive(
    () =>
      new Promise<void>((resolve) => {
        done = resolve;
      }),
  );
  await harness.deliver(...chunks, end);
  await harness.clock.pass(SILENCE_MS * 3);
  assert.deepEqual([harness.installed, harness.receiver.isInstalling], [[], true]);
  harness.receiver.cancel('too late for that');
  done();
  assert.equal(await harness.finished, true);
});

test('a snapshot left for the next startup survives the final checkpoint', async () => {
  const harness = new ReceiverHarness();
  await harness.clock.pass(0);
  harness.outcome = 'deferred';
  const { chunks, end } = stream();
  await harness.deliver(...chunks, end);
  assert.equal(await harness.finished, false);
  await harness.clock.settle(harness.checkpointer.runRound());
  const [garbage] = await harness.rows(nodeAreaRange('garbage'));
  assert.equal((await harness.rows(stateRange(parseNodeKey(garbage!)))).length, 3);
});

test('keeps sending acknowledgments while a chunk waits for the disk, but not forever', async () => {
  const harness = new ReceiverHarness();
  await harness.clock.pass(0);
  harness.stuck = true;
  await harness.deliver(...stream().chunks);
  harness.acks.length = 0;
  await harness.clock.pass(3 * SILENCE_MS);
  assert.ok(harness.acks.length > 3 && harness.acks.every((ack) => ack.startsWith('written')));
  await harness.clock.pass(4 * SILENCE_MS);
  assert.equal(harness.acks.at(-1), 'rejected: timed out waiting for the disk');
  harness.unstick();
  await harness.assertNothingLeft();
});

test('the chunks that arrive during a write share the next one', async () => {
  const harness = new ReceiverHarness();
  await harness.clock.pass(0);
  const { chunks, end } = stream();
  harness.stuck = true;
  await harness.deliver(...chunks);
  harness.unstick();
  await harness.deliver(end);
  assert.equal(await harness.finished, true);
  // The third chunk completes the first row.
  assert.deepEqual(harness.acks, [...[0, 1, 2, 3, chunks.length].map((at) => `written ${at}`), 'installed']);
});
