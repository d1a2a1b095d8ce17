/**
 * Reads the slots that this node leads for a backup: a state as of its newest checkpoint, and the log after it.
 *
 * States are sent at the pace of snapshots. A log is read up to the commit index, and only after the node has confirmed that it still leads: so it
 * has everything that was acknowledged before the reading began.
 */

import type { Reply } from '../../resp/reply.js';
import {
  type LogPart,
  NotReadable,
  type SlotReader,
  type StatePart,
} from '../../rpc/services/backup-service.js';
import { type Env, pause } from '../../runtime/env.js';
import type { Checkpointer } from '../../slot/checkpoint/checkpointer.js';
import { stepGroup } from '../../slot/model/request-body.js';
import type { Outcome, SlotRequest } from '../../slot/requests/request.js';
import { RowCutter } from '../../slot/snapshot/row-stream.js';
import { chunksOf, openSnapshotView } from '../../slot/snapshot/sender.js';
import { Throttle } from '../../slot/snapshot/throttle.js';
import { encodeMeta } from '../../slot/state/record-codec.js';
import type { Binlog, BinlogEntry } from '../../storage/binlog/binlog.js';
import { encodeEntries } from '../../storage/binlog/record.js';
import type { ViewableEngine } from '../../storage/engine/read-view.js';
import { u32 } from '../../util/bytes.js';
import type { NodeSlot } from '../node-slot.js';

/** The parts of the node that are used here. */
export interface SlotReaderHost {
  readonly engine: ViewableEngine;
  readonly binlog: Binlog;
  readonly checkpointer: Checkpointer;
  readonly settings: { readonly snapshot: { readonly chunkBytes: number; readonly bytesPerSecond: number } };
  readonly replicas: { get(groupId: number): NodeSlot | undefined };
  readonly router: {
    readonly env: Env;
    readonly local: { execute(groupId: number, request: SlotRequest<Reply>, expectedTerm: number): void };
  };
}

const CONFIRM_MS_MAX = 5000;
const READ_BYTES = 1024 * 1024;

export class LedSlots implements SlotReader {
  private readonly throttle: Throttle;
  private asked = 0;

  constructor(private readonly node: SlotReaderHost) {
    this.throttle = new Throttle(node.router.env, node.settings.snapshot);
  }

  async *readState(groupId: number): AsyncGenerator<StatePart, void> {
    const { checkpointer, engine, router, settings } = this.node;
    const slot = await this.led(groupId);
    const view = await openSnapshotView(engine, checkpointer, slot);
    // There is no checkpoint yet, so the log is complete.
    if (view === undefined) return;
    try {
      yield { meta: encodeMeta(view.meta) };
      for await (const rows of chunksOf(view, new RowCutter(settings.snapshot.chunkBytes))) {
        const waitMs = this.throttle.take(rows.length);
        if (waitMs > 0) await pause(router.env, waitMs);
        yield { rows };
      }
    } finally {
      await view.rows.close();
    }
  }

  async *readLog(groupId: number, afterIndex: number): AsyncGenerator<LogPart, void> {
    const slot = await this.led(groupId);
    const { commitIndex: last, lastIndex } = slot.status;
    // Entries still being replicated are stamped earlier than now, so the committed log is complete up to now only if there are none.
    const isQuiet = lastIndex === last && slot.appliedTo.index === last;
    const nowMs = slot.clock.nowMs();
    yield { lastIndex: last, nowMs, throughMs: isQuiet ? nowMs : slot.clock.lastStampMs };
    for (let next = afterIndex + 1; next <= last; ) {
      const read = await this.node.binlog.read(slot.replicaId, next, READ_BYTES);
      const entries = read.filter(({ index }) => index <= last);
      if (entries[0]?.index !== next)
        throw new NotReadable('gone', `the log of slot group ${groupId} begins after entry ${next}`);
      next += entries.length;
      yield* framed(entries);
    }
  }

  private async led(groupId: number): Promise<NodeSlot> {
    const slot = this.node.replicas.get(groupId);
    const outcome = await new Promise<Outcome<Reply>>((done) => {
      const deadlineMs = this.node.router.env.monotonicMs() + CONFIRM_MS_MAX;
      const group = stepGroup({ kind: 'confirm', unit: undefined });
      const session = `backup:${++this.asked}`;
      this.node.router.local.execute(
        groupId,
        { session, kind: 'read', here: false, group, deadlineMs, done },
        0,
      );
    });
    if (slot === undefined || outcome.kind !== 'done')
      throw new NotReadable('elsewhere', `this node doesn't lead slot group ${groupId}`);
    return slot;
  }
}

function* framed(entries: readonly BinlogEntry[]): Iterable<LogPart> {
  const run = encodeEntries(entries);
  const frame = Buffer.concat([u32(run.length), run]);
  for (let at = 0; at < frame.length; at += READ_BYTES)
    yield { entries: frame.subarray(at, at + READ_BYTES) };
}

/** `node`: undefined until its data is open. */
export function ledSlotsOf(node: () => SlotReaderHost | undefined): SlotReader {
  let slots: LedSlots | undefined;
  const opened = (): LedSlots => {
    const there = node();
    if (there === undefined) throw new NotReadable('elsewhere', 'the node is starting');
    slots ??= new LedSlots(there);
    return slots;
  };
  return {
    readState: (groupId) => opened().readState(groupId),
    readLog: (groupId, afterIndex) => opened().readLog(groupId, afterIndex),
  };
}
