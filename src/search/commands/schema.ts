/** Parses the arguments of FT.CREATE and FT.ALTER. */
import { CommandError } from '../../commands/core/command-spec.js';
import { type ArgumentReader, badArguments, parseNumber, quote } from '../arguments.js';
import {
  ELEMENT_TYPES,
  FIELD_FLAGS,
  type Field,
  type FieldFlag,
  type IndexDefinition,
  LANGUAGES,
  METRICS,
  type VectorField,
} from '../index/definition.js';
import { parseIdentifier } from '../index/document.js';
import { foldCase } from '../index/tokenizer.js';

const FIELDS_MAX = 1024;
const DIMENSIONS_MAX = 32_768;
const FLAG_OPTIONS = ['MAXTEXTFIELDS', 'NOOFFSETS', 'NOHL', 'NOFIELDS', 'NOFREQS', 'SKIPINITIALSCAN'];
export const RULE_OPTIONS = [
  ['FILTER', 'filter'],
  ['LANGUAGE_FIELD', 'languageField'],
  ['SCORE_FIELD', 'scoreField'],
  ['PAYLOAD_FIELD', 'payloadField'],
] as const;
const TUNING_PARAMETERS = ['INITIAL_CAP', 'BLOCK_SIZE', 'M', 'EF_CONSTRUCTION', 'EF_RUNTIME', 'EPSILON'];

export type NewIndex = Omit<IndexDefinition, 'id'>;

export function unsupported(feature: string): CommandError {
  return new CommandError(`ERR ${feature} is not supported`);
}

export function parseLanguage(input: ArgumentReader): string {
  const language = foldCase(input.text('LANGUAGE'));
  if (!LANGUAGES.includes(language)) throw new CommandError(`No such language ${quote(language)}`);
  return language;
}

export function parseCreate(input: ArgumentReader): NewIndex {
  const name = input.text('index');
  let index: NewIndex = {
    name,
    keyType: 'HASH',
    prefixes: [''],
    language: 'english',
    score: 1,
    options: [],
    fields: [],
  };
  while (!input.accept('SCHEMA')) {
    if (!input.hasMore) throw new CommandError('No schema found');
    index = { ...index, ...parseOption(input, index) };
  }
  const fields = parseFields(input, index);
  if (index.rules !== undefined) index = { ...index, rules: { ...index.rules, fieldCount: fields.length } };
  if (!index.options.includes('SKIPINITIALSCAN')) return { ...index, fields };
  return { ...index, fields, partial: { scannedFields: 0, completeFields: fields.length } };
}

function parseOption(input: ArgumentReader, { options, rules }: NewIndex): Partial<NewIndex> {
  const option = input.peek()!;
  const rule = RULE_OPTIONS.find(([keyword]) => input.accept(keyword))?.[1];
  if (rule !== undefined) return { rules: { ...rules, [rule]: input.text(option) } };
  if (option === 'TEMPORARY') throw unsupported(`the ${option} option of FT.CREATE`);
  if (FLAG_OPTIONS.includes(option)) return { options: [...new Set([...options, input.keyword(option)])] };
  if (input.accept('ON')) {
    const keyType = input.keyword('ON');
    if (keyType !== 'HASH' && keyType !== 'JSON') throw new CommandError('Invalid rule type');
    return { keyType };
  }
  if (input.accept('PREFIX')) {
    const prefixes = input.list('PREFIX');
    return prefixes.length === 0 ? {} : { prefixes };
  }
  if (input.accept('LANGUAGE')) return { language: parseLanguage(input) };
  if (input.accept('STOPWORDS')) return { stopWords: input.list('STOPWORDS').map(foldCase) };
  if (!input.accept('SCORE')) throw input.unknownArgument();
  const score = input.number('SCORE');
  if (score < 0 || score > 1) throw new CommandError('Invalid score');
  return { score };
}

/** Returns the fields of the index, followed by the new ones. */
export function parseFields(input: ArgumentReader, index: NewIndex): readonly Field[] {
  if (!input.hasMore) throw new CommandError('Fields arguments are missing');
  const fields = [...index.fields];
  while (input.hasMore) {
    const field = parseField(input, index.keyType);
    if (fields.some(({ name }) => name === field.name))
      throw new CommandError(`Duplicate field in schema - ${quote(field.name)}`);
    if (fields.push(field) > FIELDS_MAX) throw new CommandError(`Schema is limited to ${FIELDS_MAX} fields`);
  }
  return fields;
}

function parseField(input: ArgumentReader, keyType: NewIndex['keyType']): Field {
  const identifier = input.text('SCHEMA');
  const name = input.accept('AS') ? input.text('AS') : identifier;
  if (keyType === 'JSON') parseIdentifier(identifier);
  if (!input.hasMore) throw new CommandError(`Field \`${quote(name)}\` does not have a type`);
  const flags: FieldFlag[] = [];
  let field = parseType(input, { identifier, name, flags }, keyType);
  for (;;) {
    const flag = FIELD_FLAGS.find((candidate) => input.accept(candidate));
    if (flag === 'CASESENSITIVE' && field.type === 'TEXT') throw unsupported('CASESENSITIVE on a TEXT field');
    if (flag !== undefined) {
      if (!flags.includes(flag)) flags.push(flag);
    } else if (field.type === 'TAG' && input.accept('SEPARATOR')) {
      field = { ...field, separator: input.text('SEPARATOR') };
      if (field.separator.length !== 1) throw new CommandError('Tag separator must be a single character');
    } else if (field.type === 'TEXT' && input.accept('WEIGHT')) {
      field = { ...field, weight: input.number('WEIGHT') };
      if (field.weight < 0 || !Number.isFinite(field.weight)) throw badArguments('WEIGHT', 'Invalid weight');
    } else if (field.type === 'TEXT' && input.accept('PHONETIC')) throw unsupported('phonetic matching');
    else return field;
  }
}

type FieldBase = Pick<Field, 'identifier' | 'name' | 'flags'>;

function parseType(input: ArgumentReader, base: FieldBase, keyType: NewIndex['keyType']): Field {
  const type = input.keyword('SCHEMA');
  switch (type) {
    case 'TAG':
      return { ...base, type, separator: keyType === 'HASH' ? ',' : '' };
    case 'TEXT':
      return { ...base, type, weight: 1 };
    case 'NUMERIC':
    case 'GEO':
      return { ...base, type };
    case 'VECTOR':
      return parseVector(input, base);
    case 'GEOSHAPE':
      if (input.accept('FLAT')) return { ...base, type };
      throw unsupported('a GEOSHAPE field without FLAT');
    default:
      throw new CommandError(`Invalid field type for field \`${quote(base.name)}\``);
  }
}

function parseVector(input: ArgumentReader, base: FieldBase): VectorField {
  const algorithm = input.keyword('vector similarity algorithm');
  if (algorithm !== 'FLAT' && algorithm !== 'HNSW')
    throw badArguments('vector similarity algorithm', 'Unknown argument');
  const list = input.list('vector similarity number of parameters').map((text) => text.toUpperCase());
  if (list.length % 2 === 1)
    throw badArguments('vector similarity number of parameters', 'Expected an even number');
  const parameters = new Map(
    list.flatMap((name, at) => (at % 2 === 0 ? [[name, list[at + 1]!] as const] : [])),
  );
  const take = <Value>(name: string, parse: (text: string) => Value | undefined): Value => {
    const text = parameters.get(name);
    if (text === undefined)
      throw new CommandError(
        `Missing mandatory parameter: cannot create ${algorithm} index without specifying ${name}`,
      );
    parameters.delete(name);
    const value = parse(text);
    if (value === undefined)
      throw badArguments(`vector similarity ${algorithm} index ${name}`, 'Invalid value');
    return value;
  };
  const elementType = take('TYPE', (text) => ELEMENT_TYPES.find((type) => type === text));
  const dimensions = take('DIM', (text) =>
    /^[1-9]\d*$/.test(text) && +text <= DIMENSIONS_MAX ? +text : undefined,
  );
  const metric = take('DISTANCE_METRIC', (text) => METRICS.find((name) => name === text));
  const tuning: Record<string, number> = {};
  for (const name of parameters.keys()) {
    if (!TUNING_PARAMETERS.includes(name)) throw badArguments(`algorithm ${algorithm}`, quote(name));
    tuning[name] = take(name, (text) =>
      [parseNumber(text)].find((value) => Number.isFinite(value) && value! >= 0),
    );
  }
  return { ...base, type: 'VECTOR', algorithm, elementType, dimensions, metric, tuning };
}
