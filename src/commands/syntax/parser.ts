/**
 * Parses the notation in which `descriptions.ts` describes the arguments of commands. The result has the
 * structure that COMMAND DOCS reports.
 *
 * - `NX` or `'*'`: a token, which the client sends literally.
 * - `name`: a value. A prefix gives its type: `@` key, `#` integer, `%` double, `^` Unix time, `~` pattern.
 * - `(a b)`: a group. `[a b]`: an optional group. Within either, `|` separates alternatives.
 * - `x...`: one or more of `x`. `[GET pattern]...` repeats the token, and `[ID #id...]` only the value.
 */
import { invariant } from '../../util/assert.js';

type ValueType = 'string' | 'key' | 'integer' | 'double' | 'unix-time' | 'pattern';

export interface Argument {
  readonly name: string;
  readonly type: ValueType | 'pure-token' | 'oneof' | 'block';
  /** The token that precedes the value, or that is the whole argument if the type is `pure-token`. */
  readonly token?: string;
  /** For a key, the index of the key spec that finds it. */
  readonly keySpecIndex?: number;
  readonly isOptional?: boolean;
  readonly isMultiple?: boolean;
  /** If true, each repetition starts with the token. */
  readonly repeatsToken?: boolean;
  /** The alternatives of a `oneof`, or the parts of a `block`. */
  readonly children?: readonly Argument[];
}

const VALUE_TYPES: Readonly<Record<string, ValueType>> = {
  '@': 'key',
  '#': 'integer',
  '%': 'double',
  '^': 'unix-time',
  '~': 'pattern',
};

/**
 * Parses a description. Its keys are assigned to the command's key specs in order, except that the last key
 * always belongs to the last spec. This skips the spec that SORT has for its BY and GET patterns.
 */
export function parseSyntax(text: string, keySpecCount: number): readonly Argument[] {
  return new Parser(text, keySpecCount).parse();
}

class Parser {
  private readonly words: readonly string[];
  private readonly keyCount: number;
  private at = 0;
  private keysSeen = 0;

  constructor(
    private readonly text: string,
    private readonly keySpecCount: number,
  ) {
    this.words = text.match(/\.\.\.|[[\]()|]|[^\s[\]()|.]+/g) ?? [];
    this.keyCount = this.words.filter((word) => word.startsWith('@')).length;
  }

  parse(): readonly Argument[] {
    const items = this.sequence();
    invariant(this.at === this.words.length, 'command syntax has unparsed text', { text: this.text });
    return items;
  }

  private sequence(): Argument[] {
    const items: Argument[] = [];
    while (this.at < this.words.length && !')]|'.includes(this.words[this.at]!)) {
      const item = this.item();
      const isMultiple = this.accept('...');
      items.push(isMultiple ? { ...item, isMultiple, repeatsToken: item.token !== undefined } : item);
    }
    invariant(items.length > 0, 'command syntax has an empty group', { text: this.text });
    return items;
  }

  private item(): Argument {
    if (this.accept('(')) return this.group(')');
    if (this.accept('[')) return { ...this.group(']'), isOptional: true };
    const word = this.words[this.at++]!;
    if (/^[A-Z']/.test(word)) {
      const token = word.replaceAll("'", '');
      return { name: token.toLowerCase(), type: 'pure-token', token };
    }
    const type = VALUE_TYPES[word[0]!];
    if (type === undefined) return { name: word, type: 'string' };
    if (type !== 'key') return { name: word.slice(1), type };
    const ordinal = this.keysSeen++;
    const keySpecIndex = this.keysSeen === this.keyCount ? this.keySpecCount - 1 : ordinal;
    return { name: word.slice(1), type, keySpecIndex };
  }

  private group(closer: string): Argument {
    const children = [combine(this.sequence())];
    while (this.accept('|')) children.push(combine(this.sequence()));
    const isClosed = this.accept(closer);
    invariant(isClosed, 'command syntax has an unclosed group', { text: this.text });
    return children.length === 1
      ? children[0]!
      : { name: joinNames(children, '-or-'), type: 'oneof', children };
  }

  private accept(word: string): boolean {
    if (this.words[this.at] !== word) return false;
    this.at++;
    return true;
  }
}

/** Combines a sequence into one argument. A leading token becomes the token of the values that follow it. */
function combine(items: readonly Argument[]): Argument {
  const [first, second] = items as [Argument, Argument?];
  if (second === undefined) return first;
  const takesValue = second.token === undefined && !second.isOptional;
  if (first.type === 'pure-token' && !first.isOptional && takesValue)
    return { ...combine(items.slice(1)), token: first.token! };
  return { name: joinNames(items, '-'), type: 'block', children: items };
}

function joinNames(items: readonly Argument[], separator: string): string {
  return items.map(({ name, token }) => token?.toLowerCase() ?? name).join(separator);
}
