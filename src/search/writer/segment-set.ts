/**
 * The leader's current segments of one index. Each change makes a new list, so a query keeps the one that it started with.
 * Runs begin in memory, and a commit stores them.
 */

import { LOOP_BUDGET_MS } from '../../runtime/env.js';
import { Reservation } from '../../runtime/memory/account.js';
import type { Position } from '../../slot/model/position.js';
import type { IndexHost, IndexSettings } from '../../slot/model/secondary-index.js';
import { pushAll } from '../../util/lists.js';
import type { IndexDefinition } from '../index/definition.js';
import { decodeMessage } from '../messages.js';
import type { SegmentEntry } from '../state/records.js';
import { BlockCache } from '../storage/block-cache.js';
import { blockRow, Run } from '../storage/run.js';
import { RunWriter } from '../storage/run-writer.js';
import { Segment } from '../storage/segment.js';
import { sortInSteps } from '../storage/sorting.js';
import { Task, timeSlices } from '../storage/task.js';
import type { Change } from './content.js';
import { isLeftOf, type MergePlan, planInMemory } from './merge-policy.js';
import { buildRun, KeyWriter, type RunEntry } from './run-builder.js';
import { type MergeOutput, merge, mergeRuns, type Placer } from './run-merger.js';
import type { WriteContext } from './settings.js';

/** Indexing is part of the cost of a write, so it gets as much of each event loop iteration as applying entries does. */
const SLICE_MS = LOOP_BUDGET_MS;

export class SegmentSet {
  /** Changes only inside `exclusive`. */
  segments: readonly Segment[] = [];
  /** The key at which the slot is about to be split. No new segment has keys on both sides of it. */
  boundary: Position | undefined;
  readonly cache: BlockCache;
  private readonly task: Task;
  private lockTail: Promise<unknown> = Promise.resolve();

  /** `checkOpen` throws once the index has been altered or dropped. */
  constructor(
    readonly host: IndexHost,
    readonly index: IndexDefinition,
    readonly settings: IndexSettings,
    readonly checkOpen: () => void,
  ) {
    const slices = timeSlices(host.env, SLICE_MS);
    this.cache = BlockCache.of(host.env.memory.searchCache);
    this.task = new Task(host, () => slices()?.then(checkOpen), this.cache);
  }

  /** A failure may have lost changes, so all later work fails too. */
  exclusive<Result>(work: () => Promise<Result>): Promise<Result> {
    const result = this.lockTail.then(this.checkOpen).then(work);
    this.lockTail = result;
    return result;
  }

  async open(entries: readonly SegmentEntry[]): Promise<void> {
    const openRun = async (name: string): Promise<Run> =>
      new Run(decodeMessage(await this.host.read(blockRow(name, 0))), name);
    this.segments = await Promise.all(
      entries.map(async ({ runs, ...extent }) => new Segment(extent, await Promise.all(runs.map(openRun)))),
    );
  }

  /** Adds a patch to each segment that has a changed document, and a segment for the documents that are new or replaced. */
  async refresh(changes: ReadonlyMap<string, Change>, isCommitting = false): Promise<void> {
    if (changes.size === 0 && !isCommitting) return;
    const keys = await sortInSteps([...changes.keys()], this.task.pause);
    const sorted = keys.map((key) => ({ key, change: changes.get(key)! }));
    const sought = new Set(keys.filter((_, at) => sorted[at]!.change.fields !== 'new'));
    const bySize = this.segments.toSorted((a, b) => b.size - a.size);
    const segments: Segment[] = [];
    for (const segment of bySize)
      segments.push(sought.size === 0 ? segment : await this.patch(segment, changes, sought));
    const added = sorted.filter(
      ({ key, change: { content, fields } }) =>
        content !== undefined && (typeof fields === 'string' || sought.has(key)),
    );
    for (const place of this.placers()) pushAll(segments, await this.build(added, place, bySize[0]?.base));
    this.segments = segments;
    for (;;) {
      const plan = planInMemory(this.segments, this.boundary, isCommitting);
      if (plan === undefined) return;
      await this.install(plan, [
        await this.inMemory((context) =>
          merge(context, plan, new KeyWriter(context.out), this.host.positionOf),
        ),
      ]);
    }
  }

  /** Returns a function for each side of the boundary, which gives the position of a key on that side. */
  placers(): readonly Placer[] {
    const { boundary, host } = this;
    return (boundary === undefined ? [true] : [true, false]).map((isLeft) => (key) => {
      const position = host.positionOf(key);
      return isLeftOf(position, boundary) === isLeft ? position : undefined;
    });
  }

  /** Replaces the inputs of a merge. The patches that they have received in the meantime are carried over. */
  async install(plan: MergePlan, outputs: readonly (MergeOutput | undefined)[]): Promise<void> {
    const current = plan.segments.map(({ base }) => this.segments.find((segment) => segment.base === base)!);
    const segments = this.segments.filter((segment) => !current.includes(segment));
    for (const { segment, inputs } of outputs.filter((output) => output !== undefined)) {
      const late = inputs.map((input, at) => ({
        ...input,
        segment: current[at]!,
        firstRun: input.segment.runs.length,
      }));
      let patches = late.flatMap((input) => input.segment.runs.slice(input.firstRun));
      if (plan.firstRun === 0 && patches.length > 0)
        patches = [await this.inMemory((context) => mergeRuns(context, late))];
      segments.push(
        segment.withRuns(segment.runs.concat(patches.filter(({ header }) => header.documents > 0))),
      );
    }
    this.segments = segments;
  }

  private inMemory<Result>(write: (context: WriteContext) => Promise<Result>): Promise<Result> {
    const { index, settings, task } = this;
    const memory = new Reservation(this.host.env.memory.searchBuffer);
    return write({
      index,
      settings,
      task,
      memory,
      random: this.host.env.random,
      out: new RunWriter(settings.blockBytes),
    }).finally(() => memory.release());
  }

  /** Removes the keys that it finds from `sought`. */
  private async patch(
    segment: Segment,
    changes: ReadonlyMap<string, Change>,
    sought: Set<string>,
  ): Promise<Segment> {
    const { task } = this;
    const [keys, deleted] = [await task.attempt(() => segment.openKeys(task)), await segment.deleted(task)];
    const entries: RunEntry[] = [];
    await task.forEach([...sought], (key) => {
      if (!keys.seekName(key) || deleted?.has(keys.number)) return;
      sought.delete(key);
      const { content, fields } = changes.get(key)!;
      if (fields.length > 0)
        entries.push({ doc: keys.number, content: fields === 'all' ? undefined : content, fields });
    });
    if (entries.length === 0) return segment;
    return segment.withRuns([
      ...segment.runs,
      await this.inMemory((context) => buildRun(context, entries, segment.base)),
    ]);
  }

  private build(
    added: readonly { readonly key: string; readonly change: Change }[],
    place: Placer,
    largest: Run | undefined,
  ): Promise<readonly Segment[]> {
    return this.inMemory(async (context) => {
      const writer = new KeyWriter(context.out);
      const entries: RunEntry[] = [];
      await this.task.forEach(added, ({ key, change }) => {
        const position = place(key);
        if (position !== undefined)
          entries.push({ doc: writer.add(key, position), content: change.content, fields: 'new' });
      });
      context.out.endSection('document/keys');
      return writer.extent === undefined
        ? []
        : [new Segment(writer.extent, [await buildRun(context, entries, largest)])];
    });
  }
}
