/**
 * The kinds of values that Redis has from its modules (util/module-kinds.ts), each with its serialized form, which DUMP, RESTORE, RDB files and
 * imports share, and its size.
 *
 * A value is a head with rows, or with a long run of bytes, and everything else follows from that: TYPE, SCAN, COPY, expiry, snapshots, splits.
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
