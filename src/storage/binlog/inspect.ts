/**
 * Read-only inspection of a binlog for the command-line tools: visits every frame in order, and reports all
 * corruption.
 *
 * It modifies nothing, so it is safe to run while a node is using the binlog. In that case, an apparently
 * torn tail may be a batch that is still being written, and a segment that disappears before it is read has
 * been purged.
 */
import { FormatError } from '../../util/bytes.js';
import type { Files } from '../files.js';
import { BinlogIndex } from './binlog-index.js';
import { expectedExtent, readBounds } from './bounds.js';
import { decodeTermRuns } from './entry-codec.js';
import { decodeMetadataRecord, type ValidFrame } from './record.js';
import { describeCorruption } from './recovery.js';
import { decodeSegmentHeader, isUnused, scanSegment, segmentPath } from './segment.js';
import { listSegments } from './segment-reader.js';
import { decodeMark, SYNC_MARK_FILE } from './sync-mark.js';

export interface Inspection {
  readonly segments: number;
  readonly bytes: number;
  readonly frames: number;
  /** Number of replicas, including deleted ones. */
  readonly replicas: number;
  /** One message for each instance of corruption. */
  readonly corruption: readonly string[];
  /** Size of the final batch, if it is torn or still being written. */
  readonly tornBytes: number;
}

export async function inspectBinlog(
  files: Files,
  onFrame: (frame: ValidFrame, segment: number) => void,
): Promise<Inspection> {
  const inspector = new Inspector(files, onFrame);
  return inspector.run();
}

class Inspector {
  private readonly index = new BinlogIndex();
  private readonly corruption: string[] = [];
  private frames = 0;
  private tornBytes = 0;
  /** True if a running node purged a segment before it could be inspected. */
  private hasSkippedSegments = false;

  constructor(
    private readonly files: Files,
    private readonly onFrame: (frame: ValidFrame, segment: number) => void,
  ) {}

  async run(): Promise<Inspection> {
    // The mark is read first, so that a running node cannot advance it beyond the bytes that are inspected.
    const synced = decodeMark(await this.files.readFile(SYNC_MARK_FILE));
    const bounds = await readBounds(this.files);
    const segments = await listSegments(this.files);
    const { oldest, newest, newestUsed, syncedBytes } = expectedExtent(segments, bounds, synced);
    let expected = oldest;
    for (const segment of segments) {
      const bytes = await this.files.readFile(segmentPath(segment));
      if (segment !== expected) await this.reportMissingSegments(expected, segment - 1);
      expected = segment + 1;
      const isLast = segment === newest;
      const mayBeUnused = isLast && segment > newestUsed;
      if (bytes === undefined) await this.reportMissingSegments(segment, segment);
      else if (!mayBeUnused || !isUnused(bytes, segment))
        this.inspectSegment(bytes, segment, isLast, isLast ? syncedBytes : 0);
    }
    if (expected <= newest) await this.reportMissingSegments(expected, newest);
    // The records of a skipped segment may have been copied to segments that did not exist at the start.
    if (!this.hasSkippedSegments) this.checkReplicaLogs();
    const { replicas, sizeBytes: bytes } = this.index;
    const { frames, corruption, tornBytes } = this;
    return { segments: segments.length, bytes, frames, replicas: replicas.size, corruption, tornBytes };
  }

  private async reportMissingSegments(from: number, to: number): Promise<void> {
    const oldest = (await readBounds(this.files))?.oldest ?? 0;
    this.hasSkippedSegments ||= from < oldest;
    for (let segment = Math.max(from, oldest); segment <= to; segment++)
      this.corruption.push(`${segmentPath(segment)} is missing`);
  }

  private inspectSegment(bytes: Buffer, segment: number, isLast: boolean, syncedBytes: number): void {
    const header = decodeSegmentHeader(bytes, segment);
    const previous = this.index.segments.at(-1);
    const isNext = previous?.segment === segment - 1;
    if (header !== undefined && isNext && previous.bytes !== header.previousEndBytes)
      this.corruption.push(
        `${segmentPath(previous.segment)} has the wrong length: it ends at offset ${previous.bytes}, expected ${header.previousEndBytes}`,
      );
    const scan = scanSegment(bytes, segment, isLast, {
      frame: (frame) => this.applyFrame(frame, segment),
      corruption: (corruption) => this.corruption.push(describeCorruption(corruption)),
      syncedBytes,
    });
    if (scan.endBytes >= syncedBytes) this.tornBytes += scan.tornBytes;
    else this.corruption.push(describeCorruption({ segment, offset: scan.endBytes, replicaId: undefined }));
    this.index.segments.push({ segment, bytes: scan.endBytes });
  }

  private applyFrame(frame: ValidFrame, segment: number): void {
    const { offset, endOffset, replicaId, copied, payload } = frame;
    const location = { segment, offset, endOffset };
    this.frames++;
    try {
      if (frame.recordKind === 'entries')
        this.index.applyEntries(replicaId, decodeTermRuns(payload), location, copied);
      else
        this.index.applyMetadata(decodeMetadataRecord({ ...frame, payload: Buffer.from(payload) }), location);
      this.onFrame(frame, segment);
    } catch (error) {
      if (!(error instanceof FormatError)) throw error;
      this.corruption.push(
        `${segmentPath(segment)} at offset ${offset}: cannot decode a frame that belongs to replica ${replicaId}: ${error.message}`,
      );
    }
  }

  /** Checks for corruption that no individual frame reveals, such as missing records. */
  private checkReplicaLogs(): void {
    for (const log of this.index.sortedReplicas()) {
      if (log.tombstone !== undefined) continue;
      const hole = log.firstMissingIndex();
      if (log.descriptor === undefined)
        this.corruption.push(`the descriptor record for replica ${log.replicaId} is missing`);
      if (hole !== undefined)
        this.corruption.push(`entry ${hole} is missing from the log of replica ${log.replicaId}`);
    }
  }
}
