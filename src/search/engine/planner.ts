/** Turns a query's syntax tree into one iterator for each segment. */

import { distanceM, metersToLatitudeDegrees } from '../../commands/geo/sphere.js';
import { sumOf } from '../../util/lists.js';
import type { IndexDefinition } from '../index/definition.js';
import { AFTER_ALL, decodeNumber, encodeNumber, STEM_MARK, truncateTerm } from '../index/field-values.js';
import { canMatch, literalPrefixOf, matchesPattern } from '../query/patterns.js';
import {
  ALL,
  type AndNode,
  type GeoNode,
  type NumericNode,
  type Pattern,
  type QueryNode,
  type ShapeNode,
  type WordNode,
} from '../query/syntax.js';
import { RELATIONS } from '../shapes/relations.js';
import { parseShape } from '../shapes/wkt.js';
import type { DocSet } from '../storage/doc-set.js';
import { Dictionary, END, type ListReader, openList } from '../storage/list-reader.js';
import type { SectionKind } from '../storage/run.js';
import { Column, type Segment } from '../storage/segment.js';
import type { Task } from '../storage/task.js';
import {
  AllIterator,
  BitmapIterator,
  type DocIterator,
  IntersectionIterator,
  ListIterator,
  type Operand,
  UnionIterator,
  WeightedIterator,
  WordIterator,
} from './iterators.js';
import { findInRange } from './nearest.js';
import { SCORERS, type Scorer, type ScorerName, spreadOf, type WordScorer } from './scorers.js';
import type { Snapshot } from './snapshot.js';
import { countDocuments, type FoundTerm, findTerms } from './terms.js';

/** Checking a candidate's value in a column costs about as much as this many entries of a range. */
const ENTRIES_PER_CHECK = 8;
const TERM_COUNT_BYTES = 120;
const UNSCORED: WordScorer = () => 0;

/** One iterator for each segment. */
type Iterators = readonly DocIterator[];

/** The matches in one segment. */
export interface Matches {
  readonly segment: Segment;
  readonly iterator: DocIterator;
  /** Scores the current match. May interrupt the step. */
  score(): number;
  /** True if all matches have the same score. */
  readonly isUniform: boolean;
}

export async function planMatches(
  snapshot: Snapshot,
  root: QueryNode,
  scorerName?: ScorerName,
): Promise<readonly Matches[]> {
  const { task, index, segments } = snapshot;
  const scorer: Scorer | undefined = scorerName && SCORERS[scorerName];
  const tableTerms = snapshot.tableStatistics?.terms ?? [];
  const tableCounts = new Map<string, number>();
  snapshot.memory.grow(tableTerms.length * TERM_COUNT_BYTES);
  await task.forEach(tableTerms, ([term, count]) => tableCounts.set(term, count));
  const planner = new Planner(snapshot, scorer, tableCounts);
  const matches: Matches[] = [];
  // As in Redis, the TFIDF scorers count `*` as one occurrence of a word.
  const scoresWildcard = root.kind === 'all' && scorer?.norm !== undefined;
  for (const [at, iterator] of (await planner.plan(root)).entries()) {
    const segment = segments[at]!;
    const lengths =
      scorer?.norm === undefined ? undefined : await Column.open(task, segment, 'text', 'lengths');
    const scores =
      scorer && segment.has('text/scores') ? await Column.open(task, segment, 'text', 'scores') : undefined;
    const score = (): number => {
      if (scorer === undefined) return 0;
      let sum = scoresWildcard ? 1 : iterator.score();
      const norms = lengths?.find(iterator.doc)?.payload();
      for (let skipped = 0; norms !== undefined && skipped < scorer.norm!; skipped++) norms.varint();
      sum /= norms?.varint() || 1;
      if (scorer.prefersCloseWords && iterator instanceof IntersectionIterator)
        sum /= spreadOf(iterator.positionLists());
      const documentScore = scores?.find(iterator.doc)?.double() ?? index.score;
      const result = scorer.finish?.(sum, documentScore) ?? sum * documentScore;
      // Extreme weights can overflow, and JSON cannot carry the result.
      return Number.isFinite(result) ? result : Number.MAX_VALUE;
    };
    matches.push({
      segment,
      iterator,
      score,
      isUniform: scorer === undefined || !(planner.hasWords || scoresWildcard || scores !== undefined),
    });
  }
  return matches;
}

class Planner {
  hasWords = false;
  private readonly task: Task;

  constructor(
    private readonly snapshot: Snapshot,
    private readonly scorer: Scorer | undefined,
    private readonly tableCounts: Map<string, number>,
  ) {
    this.task = snapshot.task;
  }

  /** `candidates` has the most documents, by segment, to which an intersection will apply the result. */
  async plan(node: QueryNode, candidates?: readonly number[]): Promise<Iterators> {
    const { snapshot, task } = this;
    switch (node.kind) {
      case 'all':
        return this.each(
          async (segment) => new AllIterator(segment.size, (await segment.summarize(task)).dead),
        );
      case 'and':
        return this.intersect(node);
      case 'not':
      case 'optional':
        return this.intersect({ kind: 'and', children: [node] });
      case 'or':
        return this.unite(node.children, (child) => this.plan(child, candidates));
      case 'weighted':
        return (await this.plan(node.child, candidates)).map(
          (child) => new WeightedIterator(child, node.weight),
        );
      case 'word':
        return this.unite(formsOf(snapshot.index, node), (form) => this.word(form));
      case 'tag':
        return this.unite(node.patterns, (pattern) =>
          this.each((segment) => this.tag(segment, node.field, pattern)),
        );
      case 'missing':
        return this.each((segment) => this.lists(segment, node.field, 'missing'));
      case 'keys':
        return this.each((segment) => this.keys(segment, node.keys));
      case 'numeric':
        return this.each((segment, at) => this.numeric(segment, node, candidates?.[at] ?? END));
      case 'geo':
        return this.each((segment) => this.geo(segment, node));
      case 'shape':
        return this.each((segment) => this.shapes(segment, node));
      case 'vectorRange':
        return findInRange(snapshot, node);
    }
  }

  private async each(plan: (segment: Segment, at: number) => Promise<DocIterator>): Promise<Iterators> {
    const iterators: DocIterator[] = [];
    for (const segment of this.snapshot.segments) iterators.push(await plan(segment, iterators.length));
    return iterators;
  }

  private union(all: readonly DocIterator[]): DocIterator {
    const children = all.filter(({ cost }) => cost > 0);
    // Some scorers treat an intersection differently, so the terms of a segment must not turn a union into one.
    const isKept = all.length > 1 && children[0] instanceof IntersectionIterator;
    if (children.length < 2 && !isKept) return children[0] ?? new AllIterator(0);
    return new UnionIterator(this.task, children, this.scorer?.takesBestScore === true);
  }

  private async unite<Part>(
    parts: readonly Part[],
    plan: (part: Part) => Promise<Iterators>,
  ): Promise<Iterators> {
    const planned: Iterators[] = [];
    for (const part of parts) planned.push(await plan(part));
    return this.snapshot.segments.map((_, at) => this.union(planned.map((iterators) => iterators[at]!)));
  }

  private async intersect(node: AndNode): Promise<Iterators> {
    const parts = node.children
      .filter(({ kind }) => kind !== 'all')
      .map((child): { role: Operand['role']; child: QueryNode; iterators?: Iterators } =>
        child.kind === 'not' || child.kind === 'optional'
          ? { role: child.kind, child: child.child }
          : { role: 'required', child },
      );
    if (!parts.some(({ role }) => role === 'required')) parts.push({ role: 'required', child: ALL });
    let candidates = this.snapshot.segments.map(() => END);
    // Ranges come last, because they are cheaper if the other parts leave few candidates.
    for (const part of parts.toSorted(
      (a, b) => Number(a.child.kind === 'numeric') - Number(b.child.kind === 'numeric'),
    )) {
      part.iterators = await this.plan(part.child, candidates);
      if (part.role === 'required')
        candidates = part.iterators.map(({ cost }, at) => Math.min(cost, candidates[at]!));
    }
    if (parts.length === 1) return parts[0]!.iterators!;
    return candidates.map(
      (_, at) =>
        new IntersectionIterator(
          this.task,
          parts.map(({ role, iterators }) => ({ role, iterator: iterators![at]! })),
          node,
        ),
    );
  }

  private async word({
    pattern,
    fields: searched,
  }: Pick<WordNode, 'pattern' | 'fields'>): Promise<Iterators> {
    const { snapshot, task, scorer } = this;
    const { index, tableStatistics } = snapshot;
    this.hasWords = true;
    const fields = index.fields.map((field, at) =>
      field.type === 'TEXT' && searched?.includes(at) !== false ? field.weight : undefined,
    );
    const isRestricted = index.fields.some(({ type }, at) => type === 'TEXT' && fields[at] === undefined);
    const bySegment: (readonly FoundTerm[])[] = [];
    for (const segment of snapshot.segments)
      bySegment.push(await findTerms(snapshot, segment, 'text', pattern));
    const counts = tableStatistics === undefined ? new Map<string, number>() : this.tableCounts;
    if (scorer !== undefined && tableStatistics === undefined)
      await task.forEach(bySegment.flat(), (found) =>
        counts.set(found.term, countDocuments(found) + (counts.get(found.term) ?? 0)),
      );
    const statistics = tableStatistics ?? (await snapshot.statistics());
    return this.each(async (_, at) => {
      const iterators: DocIterator[] = [];
      await task.forEach(bySegment[at]!, ({ term, list, hidden }) => {
        const scoreOf = scorer?.forWord(counts.get(term) ?? 1, statistics) ?? UNSCORED;
        const score: WordScorer = index.options.includes('NOFREQS')
          ? (_frequency, length) => scoreOf(1, length)
          : scoreOf;
        iterators.push(new WordIterator(task, list, hidden, { fields, isRestricted, score }));
      });
      return this.union(iterators);
    });
  }

  private async tag(segment: Segment, field: number, original: Pattern): Promise<DocIterator> {
    if (original.kind === 'exact' || !canMatch(original)) {
      const found = await findTerms(this.snapshot, segment, field, original);
      return this.union(found.map(({ list, hidden }) => new ListIterator(this.task, list, hidden)));
    }
    const pattern = { ...original, text: truncateTerm(original.text) };
    const prefix = literalPrefixOf(pattern);
    return this.collect(segment, await this.ranges(segment, field, prefix, prefix + AFTER_ALL), (tag) =>
      matchesPattern(pattern, tag),
    );
  }

  private async lists(
    segment: Segment,
    field: number,
    kind: SectionKind,
    accepts?: (list: ListReader) => boolean,
  ): Promise<DocIterator> {
    const { task } = this;
    const layers = await segment.layers(task, field);
    return task.attempt(() =>
      this.union(
        layers.map(
          ({ run, hidden }) =>
            new ListIterator(task, openList(task, run, `${field}/${kind}`), hidden, accepts),
        ),
      ),
    );
  }

  private async keys(segment: Segment, keys: readonly string[]): Promise<DocIterator> {
    const { task } = this;
    const [set, { dead }, list] = [
      this.snapshot.newSet(segment),
      await segment.summarize(task),
      await task.attempt(() => segment.openKeys(task)),
    ];
    await task.forEach(keys, (key) => list.seekName(key) && !dead?.has(list.number) && set.add(list.number));
    return new BitmapIterator(set);
  }

  private async numeric(
    segment: Segment,
    { field, min, max }: NumericNode,
    candidates: number,
  ): Promise<DocIterator> {
    const from = encodeNumber(min.value) + (min.isExclusive ? AFTER_ALL : '');
    const ranges = await this.ranges(
      segment,
      field,
      from,
      encodeNumber(max.value) + (max.isExclusive ? '' : AFTER_ALL),
    );
    const entries = sumOf(ranges, (range) => range.to - range.from);
    // A check scans the column up to the next match.
    const checkCost = Math.min(candidates * (ENTRIES_PER_CHECK + segment.size / entries), segment.size / 3);
    if (!(checkCost < entries) || segment.has(`${field}/irregular`)) return this.collect(segment, ranges);
    return this.lists(segment, field, 'values', (list) => {
      const value = list.double();
      return (
        (min.isExclusive ? value > min.value : value >= min.value) &&
        (max.isExclusive ? value < max.value : value <= max.value)
      );
    });
  }

  /** Scans the band of latitudes that contains the circle. */
  private async geo(segment: Segment, node: GeoNode): Promise<DocIterator> {
    const degrees = Math.min(180, metersToLatitudeDegrees(node.radiusM) * 1.001);
    const band = await this.ranges(
      segment,
      node.field,
      encodeNumber(node.latitude - degrees),
      encodeNumber(node.latitude + degrees) + AFTER_ALL,
    );
    return this.collect(
      segment,
      band,
      (term) =>
        distanceM(node, {
          latitude: decodeNumber(term),
          longitude: decodeNumber(term.slice(term.length / 2)),
        }) <= node.radiusM,
    );
  }

  private shapes(segment: Segment, { field, relation, shape }: ShapeNode): Promise<DocIterator> {
    const vertices = sumOf(shape, (ring) => ring.length);
    return this.lists(segment, field, 'shapes', (list) => {
      const text = list.text();
      this.task.spend(text.length * vertices);
      return RELATIONS[relation](parseShape(text)!, shape);
    });
  }

  private async ranges(
    segment: Segment,
    field: number,
    from: string,
    to: string,
  ): Promise<readonly RankRange[]> {
    const ranges: RankRange[] = [];
    await this.task.forEach(await segment.layers(this.task, field), ({ run, hidden }) => {
      const dictionary = new Dictionary(this.task, run, `${field}/terms`);
      ranges.push({ dictionary, hidden, from: dictionary.rankOf(from), to: dictionary.rankOf(to) });
    });
    return ranges.filter((range) => range.from < range.to);
  }

  /** The lists of many terms are cheaper to unite in a bitmap than in a heap. */
  private async collect(
    segment: Segment,
    ranges: readonly RankRange[],
    accepts?: (term: string) => boolean,
  ): Promise<DocIterator> {
    if (ranges.length === 0) return new AllIterator(0);
    const set = this.snapshot.newSet(segment);
    for (const { dictionary, hidden, from, to } of ranges)
      await dictionary.forEachEntry(
        from,
        to,
        ({ number }) => void (hidden?.has(number) || set.add(number)),
        accepts,
      );
    return new BitmapIterator(set);
  }
}

/** The terms of one run between two ranks. */
interface RankRange {
  readonly dictionary: Dictionary;
  readonly hidden: DocSet | undefined;
  readonly from: number;
  readonly to: number;
}

/** Other forms of a word are indexed under its marked stem, unless they equal the stem. */
export function formsOf(
  index: IndexDefinition,
  node: WordNode,
): readonly Pick<WordNode, 'pattern' | 'fields'>[] {
  const { stem, pattern } = node;
  const fields = index.fields.flatMap(({ type, flags }, at) =>
    type === 'TEXT' && !flags.includes('NOSTEM') && node.fields?.includes(at) !== false ? at : [],
  );
  if (stem === undefined || fields.length === 0) return [node];
  const others = stem === pattern.text ? [STEM_MARK + stem] : [STEM_MARK + stem, stem];
  return [node, ...others.map((text) => ({ pattern: { kind: 'exact', text } as const, fields }))];
}
