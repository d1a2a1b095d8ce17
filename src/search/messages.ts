/**
 * The messages between the node that coordinates a search command and the slots. They are JSON, in which keys,
 * values and names are latin1 strings. An `IndexWrite` is logged, so it is part of the disk format.
 */

import { CommandError } from '../commands/core/command-spec.js';
import { latin1, type Reply } from '../resp/reply.js';
import type { ScanPosition } from '../slot/model/txn.js';
import { fromLatin1, toLatin1 } from '../util/bytes.js';
import type { ScorerName } from './engine/scorers.js';
import type { Catalog } from './index/catalog.js';
import type { Pattern } from './query/syntax.js';

/** The reply is true if the write was applied. */
export type IndexWrite = SetCatalog | BackfillStep | CleanupStep;

/** With `expectedSignature`, this is a compare-and-set. Without it, the slot accepts any newer catalog. */
export interface SetCatalog {
  readonly kind: 'setCatalog';
  readonly catalog: Catalog;
  readonly expectedSignature?: string;
}

export interface BackfillStep {
  readonly kind: 'backfill';
  readonly revision: number;
  readonly keys: readonly string[];
  /** The number of keys that the backfill has passed, which only serves to show its progress. */
  readonly done: number;
  readonly next?: ScanPosition;
  readonly isLast?: boolean;
}

/** Deletes postings of a dropped index. A step without rows says that none are left. */
export interface CleanupStep {
  readonly kind: 'cleanup';
  readonly revision: number;
  readonly indexId: number;
  readonly rows: readonly string[];
}

export const DEFAULT_TIMEOUT_MS = 30_000;
/** The postings of feature level 7 answer within one request, so this is shorter than the time after which a slot rejects it. */
export const POSTING_TIMEOUT_MS = 4000;
export const TIMEOUT_MESSAGE = 'Timeout limit was reached';

/** The reply to `catalog` is the `Catalog`, and the reply to the others is a `SlotAnswer`. */
export type IndexRead = { readonly kind: 'catalog' } | SlotRead;

export type SlotRead = ReadRequest & {
  readonly signature: string;
  readonly indexId: number;
  readonly call: Call;
};

export type ReadRequest = {
  readonly timeoutMs?: number;
  /** Without them, the slot scores with its own. */
  readonly statistics?: TableStatistics | undefined;
} & ({ readonly kind: 'info' } | { readonly kind: 'query'; readonly query: SlotQuery } | ListRequest);

/** The result is a `ListResult`, or null if the slot still answers from postings. */
export type ListRequest =
  /** The arguments of FT.AGGREGATE that follow the index. */
  | { readonly kind: 'aggregate'; readonly args: readonly string[] }
  | {
      readonly kind: 'terms';
      readonly field: number | 'text';
      /** A list needs `TABLE_STATISTICS_LEVEL`. */
      readonly pattern: Pattern | readonly Pattern[];
      readonly isCounted: boolean;
    };

export type TermCount = readonly [term: string, documents: number];

/** The result of a `terms` request. `total` is the number of documents in the slot. */
export interface TermsResult extends ListResult<TermCount> {
  /** Their total length. Nodes of feature level 8 do not send it. */
  readonly words?: number;
}

/** The sums over all slots with which a query is scored. */
export interface TableStatistics {
  readonly documents: number;
  readonly words: number;
  /** Omits the terms that only one document has, which are most of those in a large expansion. */
  readonly terms: readonly TermCount[];
}

/** Identifies a read across its requests (`search/running-reads.ts`). */
export interface Call {
  readonly id: number;
  /** The number of hits that the coordinator has. */
  readonly received: number;
}

export type SlotAnswer<Result> =
  | { readonly result: Result; readonly hasMore?: boolean }
  /** The read must start over, because the slot has a new leader. */
  | { readonly isLost: true }
  /** The slot's catalog differs from the coordinator's. */
  | { readonly staleVersion: number }
  | { readonly error: string };

export interface SlotInfo {
  readonly documents: number;
  readonly failures: number;
  readonly words: number;
  readonly keys: number;
  /** The number of keys that a backfill has passed, if one is in progress. */
  readonly backfilledKeys?: number | undefined;
  /** The size of the segments. */
  readonly bytes?: number;
  /** True while the slot answers from postings. */
  readonly isLegacy?: boolean;
}

/** A query's text and the options that affect its meaning. */
export interface QueryText {
  readonly text: string;
  /** Further queries that every result must match. They use dialect 2. */
  readonly filters: readonly string[];
  readonly params: readonly (readonly [name: string, value: string])[];
  readonly dialect: number;
  /** The language in which the words are stemmed, if it is not that of the index. */
  readonly language?: string;
  readonly isVerbatim?: boolean;
  readonly keepsStopWords?: boolean;
  readonly inFields?: readonly string[];
  readonly inKeys?: readonly string[];
  readonly slop?: number;
  readonly isInOrder?: boolean;
  readonly scorer?: ScorerName;
  /** For FT.PROFILE: the path from the root of the syntax tree to the only clause that is evaluated. */
  readonly clause?: readonly number[] | undefined;
  /** Set by a slot that answers from postings, which have only English stems and no Chinese or Japanese words. */
  readonly isLegacy?: boolean;
}

export interface SortOrder {
  /** A field of the index, or the name of a distance that the query yields. */
  readonly name: string;
  readonly isDescending: boolean;
}

export interface SlotQuery extends QueryText {
  readonly sortBy?: SortOrder | undefined;
  /** The positions of the first hit to return, and of the one after the last. A KNN query returns its k nearest hits instead. */
  readonly offset?: number;
  readonly limit: number;
  /** Whether hits are scored. If so, and there is no `sortBy`, they are ordered by score. */
  readonly isScored: boolean;
  /** Whether the client sees the scores. */
  readonly showsScores?: boolean;
  /** Whether each hit includes the entire document. */
  readonly loadsAll: boolean;
  /** The hash fields or JSONPaths whose values each hit includes. */
  readonly load: readonly string[];
  readonly timeoutMs: number;
}

export interface Hit {
  readonly key: string;
  readonly score: number;
  /** The vector distances that the query yields, by name. The KNN distance comes first. */
  readonly distances?: readonly (readonly [name: string, distance: number])[] | undefined;
  /** The value of the sort field, as text. */
  readonly sortValue?: string | undefined;
  readonly content?: readonly (readonly [name: string, value: string])[] | undefined;
  /** The values for `SlotQuery.load`, in the same order. */
  readonly loaded?: readonly (string | null)[] | undefined;
}

export interface ListResult<Item> {
  readonly total: number;
  readonly hits: readonly Item[];
}

export interface QueryResult extends ListResult<Hit> {
  readonly scoreMax?: number;
}

/** It looks only at queries that depend on scores, because redis-py names TFIDF in every aggregation. */
export function requirePostingScorer({ isScored, scorer = 'BM25STD' }: SlotQuery): void {
  if (isScored && scorer !== 'BM25STD' && scorer !== 'BM25')
    throw new CommandError(
      `ERR the scorer ${scorer} is not available until the index is rebuilt; use BM25STD`,
    );
}

export function encodeMessage(message: IndexWrite | IndexRead): Buffer {
  return fromLatin1(JSON.stringify(message));
}

export function decodeMessage<Message>(bytes: Buffer): Message {
  return JSON.parse(toLatin1(bytes)) as Message;
}

export function toReply(value: unknown): Reply {
  return latin1(JSON.stringify(value));
}

/** A `latin1` reply arrives as a bulk string if another node has sent it. */
export function fromReply<Value>(reply: Reply & { readonly kind: 'latin1' | 'bulk' }): Value {
  return JSON.parse(reply.kind === 'bulk' ? toLatin1(reply.bytes) : reply.text) as Value;
}
