/**
 * The value types that Redis implements in modules (`util/module-kinds.ts`). Each type provides its memory
 * usage and its serialized form, which DUMP, RESTORE, RDB files and imports share.
 *
 * Each value is stored as a header plus either a sorted map of key-value pairs or a long byte array. TYPE,
 * SCAN, COPY, expiry, snapshots and splits work on that generic layout and need no type-specific code.
 */
import type { ModuleKind } from '../../util/module-kinds.js';
import { jsonType } from '../json/serialization.js';
import { bloomType } from '../probabilistic/bloom-serialization.js';
import { countMinType } from '../probabilistic/count-min-serialization.js';
import { cuckooType } from '../probabilistic/cuckoo-serialization.js';
import { tdigestType } from '../probabilistic/tdigest-serialization.js';
import { topKType } from '../probabilistic/topk-serialization.js';
import type { ModuleType } from './module-type.js';

export const moduleTypes: Readonly<Record<ModuleKind, ModuleType>> = {
  'CMSk-TYPE': countMinType,
  'MBbloom--': bloomType,
  MBbloomCF: cuckooType,
  'TopK-TYPE': topKType,
  'TDIS-TYPE': tdigestType,
  'ReJSON-RL': jsonType,
};
