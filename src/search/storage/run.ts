/**
 * A *run* is an immutable piece of an index. It consists of numbered blocks, and block 0 is its header as JSON. The
 * header names the run's *sections*, each of which is a sorted dictionary of terms with a list for each term.
 */

import { postingRow } from '../../slot/model/secondary-index.js';
import { ByteWriter, copyIfSmallSlice, fromLatin1, toLatin1 } from '../../util/bytes.js';
import type { BlockTable } from './block-cache.js';

/** The part of a document that is replaced as a whole: a field's number, the words of all TEXT fields, or its existence. */
export type Unit = number | 'text' | 'document';

/** docs/internals/search.md describes the contents. All kinds but `terms` and `order` have only the empty term. */
export type SectionKind =
  | 'keys'
  | 'failed'
  | 'deleted'
  | 'replaced'
  | 'terms'
  | 'lengths'
  | 'missing'
  | 'values'
  | 'scores'
  | 'shapes'
  | 'irregular'
  | 'order'
  | 'origin'
  | 'centroids'
  | 'cells';

export type SectionName = `${Unit}/${SectionKind}`;

export function parseSectionName(name: string): readonly [Unit, SectionKind] {
  const [unit, kind] = name.split('/') as [string, SectionKind];
  return [unit === 'text' || unit === 'document' ? unit : Number(unit), kind];
}

export interface VectorSummary {
  readonly count: number;
  readonly cells: number;
  /** The share of the cells that held nearly all neighbors of some sample vectors. */
  readonly probedShare: number;
  /** The number of vectors that have joined the cells since their centroids were trained. */
  readonly added: number;
}

export interface RunHeader {
  /** The descriptor of each section's dictionary, in latin1. */
  readonly sections: Partial<Record<SectionName, string>>;
  /** The keys are field numbers. */
  readonly vectors: Record<number, VectorSummary>;
  /** The number of documents that the run adds, or about how many it changes or deletes. */
  documents: number;
  /** The sum of the lengths in `text/lengths`. */
  words: number;
  bytes: number;
}

/** A stored run's name is its decimal id, a colon, and its segment's anchor, which decides where its rows belong. */
export function anchorOf(runName: string): string {
  return runName.slice(runName.indexOf(':') + 1);
}

export function blockRow(runName: string, number: number): string {
  const term = new ByteWriter(16).u32(0).u64(Number.parseInt(runName, 10)).u32(number);
  return postingRow(toLatin1(term.finish()), anchorOf(runName));
}

export class Run {
  readonly cached: BlockTable = new Map();
  /** The name of a run that is stored, or about to be. */
  name: string | undefined;
  /** All blocks, until the run is stored. */
  blocks: readonly Buffer[] | undefined;
  private readonly descriptors: ReadonlyMap<string, Buffer>;

  constructor(
    readonly header: Readonly<RunHeader>,
    content: string | readonly Buffer[],
  ) {
    if (typeof content === 'string') this.name = content;
    else this.blocks = content;
    this.descriptors = new Map(
      Object.entries(header.sections).map(([name, text]) => [name, copyIfSmallSlice(fromLatin1(text!))]),
    );
  }

  get isStored(): boolean {
    return this.blocks === undefined;
  }

  descriptorOf(section: SectionName): Buffer | undefined {
    return this.descriptors.get(section);
  }
}
