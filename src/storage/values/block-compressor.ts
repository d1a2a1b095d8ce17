/** Compresses consecutive blocks of the value log with the least effort that has been enough for the latest ones. */
import { compressSnappy, storeAsSnappy } from '../snappy.js';

/** After `blocksMin` blocks in a row have not shrunk to `ratio`, only some small blocks are compressed, until one does. */
const INCOMPRESSIBLE = { ratio: 0.95, blocksMin: 32, retryBlocks: 8 };
/**
 * One block in `trialBlocks` is compressed with and without match prediction. The others use prediction while its output is
 * at most `ratio` times as large.
 */
const PREDICTION = { ratio: 1.01, trialBlocks: 32, decay: 7 / 8 };
/** A larger block always gets the full effort. */
const SMALL_BLOCK_BYTES = 8 * 1024;

export class BlockCompressor {
  private smallBlocks = 0;
  /** The number of blocks since one has shrunk. */
  private incompressibleBlocks = 0;
  /** A decaying sum of the bytes by which prediction has exceeded its allowance. */
  private predictionExcess = 0;

  /** Like `compressSnappy`. */
  compress(rows: Buffer, out: Buffer, start: number): number {
    const end =
      rows.length > SMALL_BLOCK_BYTES
        ? compressSnappy(rows, out, start)
        : this.compressSmall(rows, out, start);
    this.incompressibleBlocks =
      end - start < INCOMPRESSIBLE.ratio * rows.length ? 0 : this.incompressibleBlocks + 1;
    return end;
  }

  private compressSmall(rows: Buffer, out: Buffer, start: number): number {
    const { incompressibleBlocks: blocks } = this;
    if (blocks >= INCOMPRESSIBLE.blocksMin && blocks % INCOMPRESSIBLE.retryBlocks !== 0)
      return storeAsSnappy(rows, out, start);
    if (++this.smallBlocks % PREDICTION.trialBlocks !== 0)
      return compressSnappy(rows, out, start, this.predictionExcess < 0);
    const predictedBytes = compressSnappy(rows, out, start, true) - start;
    const end = compressSnappy(rows, out, start);
    this.predictionExcess =
      PREDICTION.decay * this.predictionExcess + predictedBytes - PREDICTION.ratio * (end - start);
    return end;
  }
}
