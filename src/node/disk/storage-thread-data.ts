/** What a node passes to its storage thread (`node/disk/storage-thread.ts`) when it starts it. */
import type { ValueLogSettings } from '../../storage/values/options.js';

/** Holds the temporary databases of `storage/engine/level-process.ts`. */
export const SCRATCH_DIRECTORY = 'engine-process';

/** See `LevelEngineOptions`, `ReopeningEngineDeps` and `InlineReads`. */
export interface EngineOptions {
  readonly openFilesMax: number;
  readonly indexBytesMax: number;
  readonly writeBufferBytes: number;
  readonly freeBytesMin: number;
  readonly reopenFreeBytesMin: number;
  readonly inlineReadMicros: number;
  readonly isSmallNode?: boolean;
}

export interface StorageThreadData {
  readonly dataDir: string;
  readonly options: EngineOptions;
  readonly valueLog: ValueLogSettings;
  /** True if all table files must be verified before the engine opens. */
  readonly isSuspect: boolean;
}
