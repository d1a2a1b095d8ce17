/** Proposes a leader's index steps, and waits until they are applied. */

import { pause } from '../../runtime/env.js';
import type { IndexHost } from '../../slot/model/secondary-index.js';
import { fromLatin1 } from '../../util/bytes.js';
import { readNextRunId } from '../state/records.js';
import type { SegmentStep, WriterId } from '../state/steps.js';

const RETRY_MS = 20;
const NEWLINE = Buffer.from('\n');

export class StepLog {
  private readonly waiting = new Map<number, () => void>();
  /** Random, because steps of an earlier instance may still be in the log. */
  private nextTag: number;
  private nextRunId: number;

  constructor(private readonly host: IndexHost) {
    this.nextTag = host.env.random.u32();
    this.nextRunId = readNextRunId(host.records);
  }

  nameRun(anchor: string): string {
    return `${this.nextRunId++}:${anchor}`;
  }

  /** `checkNeeded` throws if the step must no longer be proposed. */
  async append(step: SegmentStep, checkNeeded?: () => void): Promise<void> {
    await this.waitFor(await this.propose(step, [], checkNeeded));
  }

  /** The steps are in flight together. */
  async putBlocks(writer: WriterId, run: string, all: readonly (readonly [number, Buffer])[]): Promise<void> {
    const proposals = [];
    for (let end = 0; end < all.length;) {
      const start = end;
      for (let bytes = 0; end < all.length && bytes < this.host.entryBytesTarget; end++)
        bytes += all[end]![1].length;
      const batch = all.slice(start, end);
      const blocks = batch.map(([number, bytes]) => [number, bytes.length] as const);
      proposals.push(
        await this.propose(
          { kind: 'putBlocks', ...writer, run, blocks },
          batch.map(([, bytes]) => bytes),
        ),
      );
    }
    for (const proposal of proposals) await this.waitFor(proposal);
  }

  onApplied(tag: number): void {
    this.waiting.get(tag)?.();
    this.waiting.delete(tag);
  }

  close(): void {
    for (const tag of this.waiting.keys()) this.onApplied(tag);
  }

  private async propose(
    step: SegmentStep,
    data: readonly Buffer[],
    checkNeeded?: () => void,
  ): Promise<{ readonly applied: Promise<void> }> {
    const tag = this.nextTag++;
    const message = Buffer.concat([fromLatin1(JSON.stringify({ ...step, tag })), NEWLINE, ...data]);
    for (checkNeeded?.(); !this.host.propose(message); checkNeeded?.()) await pause(this.host.env, RETRY_MS);
    return { applied: new Promise((resolve) => this.waiting.set(tag, resolve)) };
  }

  private async waitFor({ applied }: { readonly applied: Promise<void> }): Promise<void> {
    await applied;
    this.host.checkState();
  }
}
