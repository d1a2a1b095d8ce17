/** Converts the RESP2 reply of FT.INFO to the arguments of an FT.CREATE that defines the same index. */
import type { Reply } from '../../resp/reply.js';
import type { Arg, Argv } from '../client/command-encoding.js';
import { replyBytes, replyField, replyItems, replyNumber, replyText } from '../client/reply-accessors.js';

/** The properties of `index_definition`, each with its option and a value that needs no option. */
const PROPERTIES = [
  ['key_type', 'ON', ''],
  ['filter', 'FILTER', ''],
  ['default_language', 'LANGUAGE', 'english'],
  ['language_field', 'LANGUAGE_FIELD', '__language'],
  ['default_score', 'SCORE', '1'],
  ['score_field', 'SCORE_FIELD', '__score'],
  ['payload_field', 'PAYLOAD_FIELD', '__payload'],
] as const;
const FIELD_OPTIONS = ['WEIGHT', 'SEPARATOR', 'PHONETIC'];
const FIELD_FLAGS = /^(?:CASESENSITIVE|NOSTEM|SORTABLE|UNF|NOINDEX|WITHSUFFIXTRIE|INDEXEMPTY|INDEXMISSING)$/;
const VECTOR_PARAMETERS = /^(?:DATA_TYPE|DIM|DISTANCE_METRIC|M|EF_CONSTRUCTION|EF_RUNTIME|EPSILON)$/;
/** A field starts with the pairs `identifier`, `attribute` and `type`. */
const FIELD_HEADER_ITEMS = 6;

/** RediSearch sends some names as simple strings, and some values as integers. */
export function replyArg(reply: Reply | undefined): Buffer {
  return replyBytes(reply) ?? Buffer.from(replyText(reply) ?? String(replyNumber(reply) ?? ''));
}

/** Returns the arguments that follow the name of the index. Throws if the reply has an unknown form. */
export function definitionArgs(info: Reply): Argv {
  const definition = replyField(info, 'index_definition');
  const fields = replyItems(replyField(info, 'attributes'));
  if (definition === undefined || fields.length === 0)
    throw new Error('FT.INFO does not list its attributes');
  const properties = PROPERTIES.flatMap(([name, option, implied]) => {
    const value = replyArg(replyField(definition, name));
    return ['', implied].includes(String(value)) ? [] : [option, value];
  });
  return [
    ...properties,
    ...listOption('PREFIX', replyField(definition, 'prefixes')),
    ...replyItems(replyField(info, 'index_options')).map(replyArg),
    ...listOption('STOPWORDS', replyField(info, 'stopwords_list')),
    'SCHEMA',
    ...fields.flatMap(fieldArgs),
  ];
}

function listOption(option: string, list: Reply | undefined): Argv {
  const items = replyItems(list).map(replyArg);
  return list === undefined ? [] : [option, items.length, ...items];
}

function fieldArgs(field: Reply): Argv {
  const property = (name: string): Buffer => replyArg(replyField(field, name));
  const words = replyItems(field).slice(FIELD_HEADER_ITEMS).map(replyArg);
  const [options, parameters, algorithm]: [Arg[], Arg[], Arg[]] = [[], [], []];
  while (words.length > 0) {
    const word = String(words.shift()).toUpperCase();
    if (FIELD_FLAGS.test(word)) {
      options.push(word);
      continue;
    }
    const value = words.shift() ?? '';
    if (word === 'ALGORITHM') algorithm.push(value);
    else if (VECTOR_PARAMETERS.test(word)) parameters.push(word.replace('DATA_', ''), value);
    else if (!FIELD_OPTIONS.includes(word))
      throw new Error(`field ${property('attribute')} has the unsupported property ${word}`);
    // A TAG field of a JSON index has an empty separator by default.
    else if (value.length > 0) options.push(word, value);
  }
  const vector = algorithm.length === 0 ? [] : [...algorithm, parameters.length, ...parameters];
  return [property('identifier'), 'AS', property('attribute'), property('type'), ...vector, ...options];
}
