/**
 * The value types that Redis implements in modules (`util/data-types.ts`). Each type provides its commands, its
 * memory usage and its serialized form, which DUMP, RESTORE, RDB files and imports share.
 *
 * Each value is stored as a header plus either a sorted map of key-value pairs or a long byte array. TYPE,
 * SCAN, COPY, expiry, snapshots and splits work on that generic layout and need no type-specific code.
 */

import type { ModuleKind } from '../../util/data-types.js';
import { jsonCommands } from '../json/json.js';
import { jsonType } from '../json/serialization.js';
import { bloomCommands } from '../probabilistic/bloom-commands.js';
import { bloomType } from '../probabilistic/bloom-serialization.js';
import { countMinCommands } from '../probabilistic/count-min-commands.js';
import { countMinType } from '../probabilistic/count-min-serialization.js';
import { cuckooCommands } from '../probabilistic/cuckoo-commands.js';
import { cuckooType } from '../probabilistic/cuckoo-serialization.js';
import { tdigestCommands } from '../probabilistic/tdigest-commands.js';
import { tdigestType } from '../probabilistic/tdigest-serialization.js';
import { topKCommands } from '../probabilistic/topk-commands.js';
import { topKType } from '../probabilistic/topk-serialization.js';
import { suggestionCommands } from '../search/suggestion-commands.js';
import { suggestionType } from '../search/suggestion-storage.js';
import type { CommandSpec } from './command-spec.js';
import type { ModuleType } from './module-type.js';

export const moduleTypes: Readonly<Record<ModuleKind, ModuleType & { commands: readonly CommandSpec[] }>> = {
  'CMSk-TYPE': { ...countMinType, commands: countMinCommands },
  'MBbloom--': { ...bloomType, commands: bloomCommands },
  MBbloomCF: { ...cuckooType, commands: cuckooCommands },
  'TopK-TYPE': { ...topKType, commands: topKCommands },
  'TDIS-TYPE': { ...tdigestType, commands: tdigestCommands },
  'ReJSON-RL': { ...jsonType, commands: jsonCommands },
  trietype0: { ...suggestionType, commands: suggestionCommands },
};
