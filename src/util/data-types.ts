/**
 * One descriptor for each data type, by the name that `TYPE` returns. Storage, ACLs, imports and the dashboard are
 * derived from it. The dashboard bundles this file, so it must have no imports.
 */

interface DataType {
  /** The type code on disk (`slot/state/record-codec.ts`). It must never change, and 6 is reserved. */
  readonly code: number;
  /** The command that returns the number of elements. */
  readonly lengthCommand?: string;
  /** What the dashboard calls the type, if not by its name. */
  readonly label?: string;
  /** Returns pairs of names and values, which the dashboard shows for a type whose elements cannot be listed. */
  readonly infoCommand?: string;
}

interface ModuleDataType extends DataType {
  /** The command group, which is also an ACL category. */
  readonly group: string;
  /** The feature level from which all nodes can store the type. */
  readonly level: number;
}

/**
 * The types that Redis provides through modules. Their names appear in serialized values, and have nine characters.
 * `commands/core/module-types.ts` has their implementations.
 */
export const MODULE_TYPES = {
  'MBbloom--': { code: 9, level: 6, group: 'bloom', label: 'Bloom filter', infoCommand: 'BF.INFO' },
  MBbloomCF: { code: 10, level: 6, group: 'cuckoo', label: 'cuckoo filter', infoCommand: 'CF.INFO' },
  'CMSk-TYPE': { code: 8, level: 6, group: 'cms', label: 'count-min sketch', infoCommand: 'CMS.INFO' },
  'TopK-TYPE': { code: 11, level: 6, group: 'topk', label: 'top-k list', infoCommand: 'TOPK.INFO' },
  'TDIS-TYPE': { code: 12, level: 6, group: 'tdigest', label: 't-digest', infoCommand: 'TDIGEST.INFO' },
  'ReJSON-RL': { code: 13, level: 6, group: 'json', label: 'JSON document' },
  trietype0: {
    code: 14,
    level: 8,
    group: 'suggestion',
    label: 'suggestion dictionary',
    lengthCommand: 'FT.SUGLEN',
  },
} as const satisfies Record<string, ModuleDataType>;

const TYPES = {
  string: { code: 1 },
  hash: { code: 2, lengthCommand: 'HLEN' },
  list: { code: 5, lengthCommand: 'LLEN' },
  set: { code: 3, lengthCommand: 'SCARD' },
  zset: { code: 4, lengthCommand: 'ZCARD' },
  stream: { code: 7, lengthCommand: 'XLEN' },
  ...MODULE_TYPES,
};

export type ModuleKind = keyof typeof MODULE_TYPES;
export type ModuleGroup = (typeof MODULE_TYPES)[ModuleKind]['group'];
export const MODULE_KINDS = Object.keys(MODULE_TYPES) as readonly ModuleKind[];
export const DATA_TYPES: ReadonlyMap<string, DataType> = new Map(Object.entries(TYPES));

export const KINDS_BY_CODE: (keyof typeof TYPES | undefined)[] = [];
for (const [kind, { code }] of DATA_TYPES) KINDS_BY_CODE[code] = kind as keyof typeof TYPES;

export function isModuleKind(name: string): name is ModuleKind {
  return Object.hasOwn(MODULE_TYPES, name);
}
