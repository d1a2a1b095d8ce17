/** Rebuilds a table a few slots at a time in temporary storage, so that no disk needs room for all of it. */

import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Env } from '../../runtime/env.js';
import { type Base, bytesOf } from '../catalog/history.js';
import type { PackReader } from '../catalog/packs.js';
import type { SlotPlan, TablePlan } from './plan.js';
import { lineageOf, Replay } from './replay.js';
import type { RestoredTable } from './restored-table.js';
import { findIncompleteValue } from './verify.js';
import { createDisk, type EmptyDisk, Workspace } from './workspace.js';

export interface Scratch {
  readonly env: Env;
  /** Slots are rebuilt together until they take about this much space. */
  readonly batchBytes: number;
  create(): Promise<EmptyDisk & { remove(): Promise<void> }>;
}

const BATCH_BYTES = 1024 * 1024 * 1024;

export function scratchIn(parent: string, env: Env): Scratch {
  const create: Scratch['create'] = async () => {
    const directory = await mkdtemp(join(parent, 'slots-'));
    return {
      ...(await createDisk(directory)),
      remove: () => rm(directory, { recursive: true, force: true }),
    };
  };
  return { env, batchBytes: BATCH_BYTES, create };
}

export function rebuildTable(packs: PackReader, plan: TablePlan, scratch: Scratch): RestoredTable {
  async function* slots(): ReturnType<RestoredTable['slots']> {
    for (const batch of batchesOf(plan, scratch.batchBytes)) {
      const disk = await scratch.create();
      const workspace = await Workspace.open(scratch.env, disk);
      try {
        for await (const slot of new Replay(workspace, packs, plan, batch).run()) {
          const problem = await findIncompleteValue(slot);
          if (problem !== undefined) throw new Error(problem);
          yield slot;
        }
      } finally {
        await workspace.close().finally(disk.remove);
      }
    }
  }
  return { table: plan.info, timeMs: plan.timeMs, slots };
}

/** A slot that exceeds the limit by itself may still be joined by those that share its ancestors. */
function batchesOf(plan: TablePlan, bytesMax: number): SlotPlan[][] {
  const batches: SlotPlan[][] = [];
  let bases = new Set<Base>();
  let roomBytes = -1;
  for (const slot of plan.slots) {
    const { replays } = lineageOf(plan, [slot]);
    const addedBytes = (): number =>
      [...replays].reduce(
        (sum, [base, { group }]) => sum + (bases.has(base) ? 0 : snapshotBytes(base) + group.logCost),
        0,
      );
    if (addedBytes() > roomBytes) {
      batches.push([]);
      bases = new Set();
      roomBytes = Math.max(bytesMax, addedBytes() + bytesMax / 2);
    }
    roomBytes -= addedBytes();
    for (const base of replays.keys()) bases.add(base);
    batches.at(-1)!.push(slot);
  }
  return batches;
}

function snapshotBytes({ snapshot }: Base): number {
  if (snapshot === undefined) return 0;
  return 'rows' in snapshot ? bytesOf(snapshot.rows) : snapshot.bytes;
}
