/** The settings and dependencies of the value log (`storage/values/value-log-engine.ts`). */
import type { Env } from '../../runtime/env.js';
import type { InlinePolicy } from '../file-reader.js';
import type { Files } from '../files.js';

export interface ValueLogSettings {
  /** Values of at least this size are stored in the log. */
  readonly valueBytesMin: number;
  /** A block is closed once its values reach this size. Reading one value costs reading its whole block. */
  readonly blockBytes: number;
  /** The log continues in a new file once the current one reaches this size. */
  readonly fileBytes: number;
  /** One row is sampled for each this many bytes of the log. */
  readonly sampleBytes: number;
  /** The amount of data that one step of background work reads. */
  readonly stepBytes: number;
}

export const VALUE_LOG_SETTINGS: ValueLogSettings = {
  valueBytesMin: 96,
  blockBytes: 2000,
  fileBytes: 64 * 1024 * 1024,
  sampleBytes: 256 * 1024,
  stepBytes: 256 * 1024,
};

const FILE_BYTES_MIN = 4 * 1024 * 1024;

/** Returns settings with which a file can be rewritten in a quarter of the reserved disk space, if any is reserved. */
export function valueLogSettingsFor(freeBytesMin: number): ValueLogSettings {
  const { fileBytes, sampleBytes } = VALUE_LOG_SETTINGS;
  const scale = freeBytesMin === 0 ? 1 : Math.min(1, Math.max(FILE_BYTES_MIN, freeBytesMin / 4) / fileBytes);
  return { ...VALUE_LOG_SETTINGS, fileBytes: scale * fileBytes, sampleBytes: scale * sampleBytes };
}

/** `RowLayout.headBytes` sees at most this much of a value. */
export const VALUE_START_BYTES = 16;

/** What the value log must know about the rows of the layers above it. */
export interface RowLayout {
  /**
   * Returns true if the row's value may be stored in the log. Such a row must never have held a value that
   * starts with 0xff before the value log existed, because that byte marks a pointer.
   */
  isSeparable(key: Buffer): boolean;
  /** Such a value is too dense to be worth compressing, and is likely to become garbage soon. */
  isIndexBlock?(key: Buffer): boolean;
  /** Returns how many leading bytes of the value to keep in the tree, for scans with `headsOnly`. */
  headBytes(key: Buffer, valueStart: Buffer): number;
  /** Returns true if a caller that is about to overwrite or delete the row needs no more than this head. */
  isHeadEnoughToOverwrite?(head: Buffer): boolean;
  /** Returns true if a scan with `headsOnly: 'ifEnough'` needs no more than this head. */
  isHeadEnoughToScan?(head: Buffer): boolean;
}

/** Learns which rows the corruption in the log affects. */
export interface CorruptionListener {
  /** The row's value cannot be read. May be called repeatedly for the same row. */
  onUnreadableRow(key: Buffer, error: Error): void;
  /** No corrupt file is left, so every row that was reported has since been replaced or deleted. */
  onRepaired(): void;
}

/** What the value log needs from the node that uses it. */
export interface ValueLogOwner {
  readonly settings: ValueLogSettings;
  readonly listener?: CorruptionListener | undefined;
}

export interface ValueLogDeps extends ValueLogOwner {
  readonly env: Pick<Env, 'defer' | 'log'>;
  readonly files: Files;
  readonly layout: RowLayout;
  readonly readInline?: InlinePolicy;
}
