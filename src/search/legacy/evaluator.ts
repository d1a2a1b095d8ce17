/**
 * Finds the documents that match a query tree.
 *
 * The index has no statistics about terms, so an intersection finds its most selective part by trying: it reads each
 * part with a small budget, and raises the budget until one part is complete. If the other parts are much larger, it
 * does not read them, but loads the few candidates and evaluates the intersection on them in memory.
 */

import { hasCompleteDocuments, type IndexDefinition } from '../index/definition.js';
import { isWithinSlop } from '../query/proximity.js';
import { ALL, type AndNode, type QueryNode } from '../query/syntax.js';
import { type Budget, LeafEvaluator } from './leaves.js';
import { addMatch, combine, type Match, type Matches } from './matches.js';
import type { Scorer } from './scorer.js';
import { documentPostings, MemoryPostings, type PostingSource, type StoredPostings } from './sources.js';

const FIRST_BUDGET_ROWS = 127;
const BUDGET_GROWTH = 8;
/** Loading and indexing a document costs about as much as reading this many postings. */
export const ROWS_PER_DOCUMENT = 20;
const MATCHES_PER_PAUSE = 8192;

export class Evaluator {
  constructor(
    private readonly index: IndexDefinition,
    private readonly stored: StoredPostings,
    private readonly scorer: Scorer | undefined,
    private readonly source: PostingSource = stored,
  ) {}

  on(source: PostingSource): Evaluator {
    return new Evaluator(this.index, this.stored, this.scorer, source);
  }

  /** The result is incomplete if the budget is exhausted afterward. */
  async evaluate(
    node: QueryNode,
    budget: Budget = { rows: Number.POSITIVE_INFINITY },
    needsPositions = false,
  ): Promise<Matches> {
    await this.stored.pause();
    switch (node.kind) {
      case 'and':
        return this.intersect(node, budget, needsPositions);
      case 'not':
      case 'optional':
        return this.intersect({ kind: 'and', children: [node] }, budget, needsPositions);
      case 'or': {
        const matches: Matches = new Map();
        for (const child of node.children)
          await this.forEach(await this.evaluate(child, budget, needsPositions), (key, match) =>
            addMatch(matches, key, match),
          );
        return matches;
      }
      case 'weighted': {
        const matches = await this.evaluate(node.child, budget, needsPositions);
        await this.forEach(matches, (key, match) =>
          matches.set(key, { ...match, score: match.score * node.weight }),
        );
        return matches;
      }
      default: {
        const leaf = new LeafEvaluator(this.index, this.source, budget, this.scorer, needsPositions);
        await leaf.evaluate(node);
        return leaf.matches;
      }
    }
  }

  private async forEach(matches: Matches, visit: (key: string, match: Match) => unknown): Promise<void> {
    let count = 0;
    for (const [key, match] of matches) {
      visit(key, match);
      if (++count % MATCHES_PER_PAUSE === 0) await this.stored.pause();
    }
  }

  private async intersect(node: AndNode, budget: Budget, needsPositions: boolean): Promise<Matches> {
    const parts: QueryNode[] = node.children.filter((child) => child.kind !== 'all');
    if (!parts.some((part) => !isModifier(part))) parts.push(ALL);
    const hasProximity = node.isInOrder === true || (node.slop ?? -1) >= 0;
    const results = new Map<QueryNode, Matches>();
    let candidates: Matches | undefined;
    const firstRows = this.source.isInMemory ? Number.POSITIVE_INFINITY : FIRST_BUDGET_ROWS;
    for (let rows = firstRows; parts.some((part) => !results.has(part)); rows *= BUDGET_GROWTH) {
      for (const part of parts) {
        if (results.has(part) || (isModifier(part) && candidates === undefined)) continue;
        const allowed = Math.min(rows, budget.rows);
        const attempt = { rows: allowed };
        const matches = await this.evaluate(
          isModifier(part) ? part.child : part,
          attempt,
          needsPositions || hasProximity,
        );
        if (Number.isFinite(budget.rows)) budget.rows -= allowed - attempt.rows;
        if (budget.rows < 0) return new Map();
        if (attempt.rows < 0) continue;
        results.set(part, matches);
        if (!isModifier(part) && matches.size < (candidates?.size ?? Number.POSITIVE_INFINITY))
          candidates = matches;
        if (candidates?.size === 0) return candidates;
      }
      const isComplete = parts.every((part) => results.has(part));
      if (
        !isComplete &&
        !this.source.isInMemory &&
        hasCompleteDocuments(this.index) &&
        candidates &&
        candidates.size * ROWS_PER_DOCUMENT < rows * BUDGET_GROWTH
      )
        return this.probe(node, [...candidates.keys()], needsPositions);
    }
    const matches: Matches = new Map();
    await this.forEach(candidates!, (key) => {
      const match = matchOfIntersection(node, parts, (part) => results.get(part)!.get(key));
      if (match !== undefined) matches.set(key, match);
    });
    return matches;
  }

  private async probe(node: QueryNode, keys: readonly string[], needsPositions: boolean): Promise<Matches> {
    const matches: Matches = new Map();
    await this.stored.readDocuments(
      keys,
      (document, name) => documentPostings(this.index, document, name),
      async (documents) => {
        const inMemory = this.on(new MemoryPostings(documents.values()));
        for (const [key, match] of await inMemory.evaluate(node, undefined, needsPositions))
          matches.set(key, match);
      },
    );
    return matches;
  }
}

/** Returns true for a part of an intersection that cannot supply candidates. */
function isModifier(node: QueryNode): node is QueryNode & { readonly kind: 'not' | 'optional' } {
  return node.kind === 'not' || node.kind === 'optional';
}

function matchOfIntersection(
  { slop = -1, isInOrder = false }: AndNode,
  parts: readonly QueryNode[],
  matchOf: (part: QueryNode) => Match | undefined,
): Match | undefined {
  const found: Match[] = [];
  for (const part of parts) {
    const match = matchOf(part);
    if (match === undefined ? !isModifier(part) : part.kind === 'not') return undefined;
    if (match !== undefined) found.push(match);
  }
  if (slop >= 0 || isInOrder) {
    const lists = found.map(({ positions }) => positions).filter((list) => list !== undefined);
    if (!isWithinSlop(lists, slop >= 0 ? slop : Number.POSITIVE_INFINITY, isInOrder)) return undefined;
  }
  return found.reduce(combine);
}
