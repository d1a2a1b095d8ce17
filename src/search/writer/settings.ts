/** The sizes and delays of the index writer. Only the leader uses them, so they are not part of any format. */

import type { Reservation } from '../../runtime/memory/account.js';
import type { Random } from '../../runtime/random.js';
import type { IndexSettings } from '../../slot/model/secondary-index.js';
import type { IndexDefinition } from '../index/definition.js';
import type { RunWriter } from '../storage/run-writer.js';
import type { Task } from '../storage/task.js';

export const INDEX_SETTINGS: IndexSettings = {
  blockBytes: 16 * 1024,
  batchBytes: 8 * 1024 * 1024,
  commitDelayMs: 2000,
  clusteredVectorsMin: 2000,
};

/** What the code that writes a run needs. */
export interface WriteContext {
  readonly index: IndexDefinition;
  readonly settings: IndexSettings;
  readonly task: Task;
  readonly random: Random;
  readonly out: RunWriter;
  readonly memory: Reservation;
}
