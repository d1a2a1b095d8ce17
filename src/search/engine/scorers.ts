/** The scoring functions of Redis. */

/** The number of documents in the index, and their total length. */
interface Statistics {
  readonly documents: number;
  readonly words: number;
}

/** `frequency` is the sum of the weights of the word's occurrences, and `length` is the document's number of words. */
export type WordScorer = (frequency: number, length: number) => number;

export interface Scorer {
  /** `containing` is the number of documents with the word. */
  forWord(containing: number, statistics: Statistics): WordScorer;
  /** Turns the sum for a document's words into its score. By default, that is multiplied by the index's `SCORE`. */
  finish?(sum: number, documentScore: number): number;
  /** The position of the varint in `text/lengths` by which the sum is divided. */
  readonly norm?: number;
  /** Whether the sum is divided by the distance between the words. */
  readonly prefersCloseWords?: boolean;
  /** Whether only the best part of a union counts. */
  readonly takesBestScore?: boolean;
  /** Whether a score depends only on its own document. */
  readonly ignoresStatistics?: boolean;
}

const K1 = 1.2;
const B = 0.75;
const TANH_FACTOR = 4;

const averageLength = ({ words, documents }: Statistics): number =>
  Math.max(1, words) / Math.max(1, documents);
const coarseIdf = (containing: number, { documents }: Statistics): number =>
  Math.floor(Math.log2(1 + (documents + 1) / Math.max(1, containing)));

const BM25: Scorer = {
  forWord(containing, statistics) {
    const idf = Math.log(1 + (Math.max(0, statistics.documents - containing) + 0.5) / (containing + 0.5));
    const average = averageLength(statistics);
    return (frequency, length) =>
      (idf * frequency * (K1 + 1)) / (frequency + K1 * (1 - B + (B * length) / average));
  },
};

const TFIDF: Scorer = {
  forWord(containing, statistics) {
    const idf = coarseIdf(containing, statistics);
    return (frequency) => idf * frequency;
  },
  prefersCloseWords: true,
};

export const SCORERS = {
  BM25STD: BM25,
  // The coordinator divides by the highest score.
  'BM25STD.NORM': BM25,
  'BM25STD.TANH': { ...BM25, finish: (sum, documentScore) => Math.tanh((sum * documentScore) / TANH_FACTOR) },
  // Redis' first version ignores the length of the document, and has its constant in single precision.
  BM25: {
    forWord(containing, statistics) {
      const [idf, saturation] = [
        coarseIdf(containing, statistics),
        Math.fround(K1) * (0.5 + 0.5 * averageLength(statistics)),
      ];
      return (frequency) => (idf * frequency) / (frequency + saturation);
    },
    prefersCloseWords: true,
  },
  TFIDF: { ...TFIDF, norm: 2 },
  'TFIDF.DOCNORM': { ...TFIDF, norm: 1 },
  DISMAX: {
    forWord: () => (frequency) => frequency,
    finish: (sum) => sum,
    takesBestScore: true,
    ignoresStatistics: true,
  },
  DOCSCORE: {
    forWord: () => () => 0,
    finish: (_sum, documentScore) => documentScore,
    ignoresStatistics: true,
  },
  // It compares payloads, and documents have none.
  HAMMING: { forWord: () => () => 0, ignoresStatistics: true },
} as const satisfies Record<string, Scorer>;

export type ScorerName = keyof typeof SCORERS;

/** Returns the root of the sum of the squared distances between neighboring words of a query, and at least 1. */
export function spreadOf(lists: readonly (readonly number[])[]): number {
  let squares = 0;
  for (let at = 1; at < lists.length; at++) {
    const [a, b] = [lists[at - 1]!, lists[at]!];
    let closest = Number.POSITIVE_INFINITY;
    for (let [i, j] = [0, 0]; i < a.length && j < b.length; a[i]! < b[j]! ? i++ : j++)
      closest = Math.min(closest, Math.abs(a[i]! - b[j]!));
    squares += closest ** 2;
  }
  return Math.max(1, Math.floor(Math.sqrt(squares)));
}
