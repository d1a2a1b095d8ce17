/** The options that FT.SEARCH and FT.AGGREGATE share. */

import { CommandError } from '../../commands/core/command-spec.js';
import { type ArgumentReader, quote } from '../arguments.js';
import { SCORERS, type ScorerName } from '../engine/scorers.js';
import { DEFAULT_TIMEOUT_MS, type QueryText } from '../messages.js';
import { parseLanguage } from './schema.js';

/** The maximum number of results, including those that an offset skips. */
export const RESULTS_MAX = 1_000_000;
export const DIALECT_MAX = 4;
/** `TIMEOUT 0` stands for this. */
const TIMEOUT_MS_MAX = 24 * 3_600_000;

export type QueryOptions = { -readonly [Name in keyof QueryText]: QueryText[Name] } & {
  timeoutMs: number;
  /** True if the client has set the timeout, which then includes the wait for a turn. */
  hasOwnTimeout?: boolean;
};

/** The defaults that FT.CONFIG can change. */
export type QuerySettings = Pick<QueryOptions, 'dialect' | 'timeoutMs' | 'scorer'>;

export const DEFAULT_SETTINGS: Readonly<QuerySettings> = { dialect: 1, timeoutMs: DEFAULT_TIMEOUT_MS };

export function defaultQueryOptions(text: string, settings = DEFAULT_SETTINGS): QueryOptions {
  return { text, filters: [], params: [], ...settings };
}

/** Consumes the next option and returns true, if it is one of the shared options. */
export function acceptQueryOption(input: ArgumentReader, options: QueryOptions): boolean {
  if (input.accept('VERBATIM')) options.isVerbatim = true;
  else if (input.accept('NOSTOPWORDS')) options.keepsStopWords = true;
  else if (input.accept('INORDER')) options.isInOrder = true;
  else if (input.accept('SLOP')) options.slop = input.integer('SLOP', -1);
  else if (input.accept('DIALECT')) options.dialect = input.integer('DIALECT', 1, DIALECT_MAX);
  else if (input.accept('TIMEOUT')) [options.timeoutMs, options.hasOwnTimeout] = [parseTimeout(input), true];
  else if (input.accept('PARAMS')) options.params = parseParams(input.list('PARAMS'));
  else if (input.accept('LANGUAGE')) options.language = parseLanguage(input);
  else if (input.accept('SCORER')) options.scorer = parseScorer(input);
  else return false;
  return true;
}

export function parseTimeout(input: ArgumentReader): number {
  return Math.min(input.integer('TIMEOUT') || TIMEOUT_MS_MAX, TIMEOUT_MS_MAX);
}

export function parseScorer(input: ArgumentReader): ScorerName {
  const scorer = input.keyword('SCORER');
  if (Object.hasOwn(SCORERS, scorer)) return scorer as ScorerName;
  throw new CommandError(`No such scorer ${quote(scorer)}`);
}

function parseParams(list: readonly string[]): QueryText['params'] {
  if (list.length % 2 === 1) throw new CommandError('Parameters must be specified in PARAM VALUE pairs');
  const params = new Map<string, string>();
  for (let at = 0; at < list.length; at += 2) {
    if (params.has(list[at]!)) throw new CommandError(`Duplicate parameter \`${quote(list[at]!)}\``);
    params.set(list[at]!, list[at + 1]!);
  }
  return [...params];
}

/** Reads the list of RETURN or LOAD, in which each name may be followed by `AS alias`. */
export function parseAliasedNames(
  list: readonly string[],
): readonly (readonly [name: string, alias: string | undefined])[] {
  const names: (readonly [string, string | undefined])[] = [];
  for (let at = 0; at < list.length; at++) {
    const hasAlias = list[at + 1]?.toUpperCase() === 'AS';
    if (hasAlias && at + 2 >= list.length) throw new CommandError('AS must be followed by a name');
    names.push([list[at]!, hasAlias ? list[at + 2] : undefined]);
    if (hasAlias) at += 2;
  }
  return names;
}

/** Formats a number with twelve significant digits, as RediSearch does. */
export function formatNumber(value: number): string {
  if (Number.isNaN(value)) return 'nan';
  if (!Number.isFinite(value)) return value > 0 ? 'inf' : '-inf';
  if (Number.isInteger(value) && Math.abs(value) < 2 ** 63) return BigInt(value).toString();
  const [mantissa, exponent] = value.toExponential(11).split('e').map(Number) as [number, number];
  if (exponent >= -4 && exponent < 12) return String(Number(value.toPrecision(12)));
  return `${mantissa}e${exponent < 0 ? '-' : '+'}${String(Math.abs(exponent)).padStart(2, '0')}`;
}
