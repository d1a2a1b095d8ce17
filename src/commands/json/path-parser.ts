/**
 * Paths into documents: JSONPath (`$.a[?(@.b>1)]..c`), and the older form, which leaves out the `$`.
 *
 * A path of the older form means one value: commands answer it alone, and its absence is an error. So each path remembers its form.
 *
 * Since Redis 8.10 filters hold expressions (`@.price * 2`, `length(@.tags)`), and an expression may stand in place of a path. It is then a
 * projection: it computes values and has no place in the document, so only commands that answer values take it.
 */
import { CommandError } from '../core/command-spec.js';
import { parseJsonAt } from './parse.js';
import { type Json, PlainArray, PlainObject } from './values.js';

export interface Path {
  /** As the client wrote it. */
  readonly text: string;
  readonly isLegacy: boolean;
  readonly steps: readonly Step[];
}

export interface Projection extends Omit<Path, 'steps'> {
  readonly expression: Expression;
}

export interface Step {
  /** `..`: also of everything below. */
  readonly isDeep: boolean;
  readonly selectors: readonly Selector[];
}

export type Selector =
  | { readonly kind: 'name'; readonly name: string }
  | { readonly kind: 'index'; readonly index: number }
  | { readonly kind: 'slice'; readonly from?: number; readonly to?: number; readonly by: number }
  | { readonly kind: 'all' }
  | { readonly kind: 'filter'; readonly condition: Condition };

/** An expression by itself tests whether it has a value. */
export type Condition =
  | { readonly kind: 'or' | 'and'; readonly parts: readonly Condition[] }
  | { readonly kind: 'not'; readonly part: Condition }
  | {
      readonly kind: 'compare';
      readonly operator: Operator;
      readonly left: Expression;
      readonly right: Expression;
    }
  | Expression;

export type Operator =
  | ('==' | '!=' | '<' | '<=' | '>' | '>=' | '=~')
  | ('in' | 'nin' | 'subsetof' | 'anyof' | 'noneof' | 'sizeof' | 'size' | 'empty');

export type Expression =
  | Query
  | { readonly kind: 'value'; readonly value: Json }
  | { readonly kind: 'signed'; readonly isNegative: boolean; readonly operand: Expression }
  | { readonly kind: 'arithmetic'; readonly first: Expression; readonly rest: readonly Operation[] }
  | { readonly kind: 'call'; readonly name: string; readonly args: readonly Expression[] };

export type Sign = '+' | '-' | '*' | '/' | '%';
type Operation = readonly [sign: Sign, operand: Expression];

/** From the element that is looked at, or from the document. */
export interface Query {
  readonly kind: 'query';
  readonly isFromRoot: boolean;
  readonly steps: readonly Step[];
}

/** How a JSONPath or a projection begins. All else is of the older form, even `$name` and `-$name`. */
const NEWER_FORM = /^(?:(?:[-+] *)?(?:\$(?:$|[.[~])|\()|[a-z_]\w* *\()/i;
/** As in Redis a name may hold signs, so arithmetic needs blanks around them: `@.a+1` is the member `a+1`. */
const NAME = /[\w`+#%$^/:\u0080-\uffff-]+/y;
const FUNCTION = /[a-z]\w*(?= *\()/iy;
const METHOD = /\.[a-z]\w*(?= *\()/iy;
const INTEGER = /-?\d+/y;
const OPERATOR = /==|!=|<=|>=|=~|<|>|(?:in|nin|subsetof|anyof|noneof|sizeof|size|empty)\b/y;
const SUM_SIGN = /[-+]/y;
const PRODUCT_SIGN = /[*/%]/y;
/** A minus before a digit belongs to the number. */
const UNARY_SIGN = /\+|-(?!\d)/y;
/** Filters in filters, parentheses, negations and calls. */
const NESTING_MAX = 64;
const INDEX_MAX = 2 ** 48;
const NO_PLACE = 'ERR computed/projection expressions are only supported by JSON.GET/JSON.MGET/JSON.RESP';

/** Refuses projections. */
export function parsePath(text: string): Path {
  const path = parseProjection(text);
  if ('expression' in path) throw new CommandError(NO_PLACE);
  return path;
}

/** A path, or an expression that computes values. */
export function parseProjection(text: string): Path | Projection {
  if (text === '.') return { text, isLegacy: true, steps: [] };
  const isLegacy = !NEWER_FORM.test(text);
  const root = text.startsWith('.') || text.startsWith('[') ? '$' : '$.';
  const expression = new PathParser(isLegacy ? root + text : text).whole();
  const isPath = expression.kind === 'query' && expression.isFromRoot;
  return isPath ? { text, isLegacy, steps: expression.steps } : { text, isLegacy, expression };
}

/** The names and indexes of a path that can mean one value only; undefined for all others. */
export function isStatic({ steps }: Path): boolean {
  return steps.every(
    ({ isDeep, selectors }) =>
      !isDeep && selectors.length === 1 && (selectors[0]!.kind === 'name' || selectors[0]!.kind === 'index'),
  );
}

class PathParser {
  private nesting = 0;
  private at = 0;

  constructor(private readonly text: string) {}

  whole(): Expression {
    const expression = this.computable(this.sum());
    if (this.at < this.text.length) this.fail("'.', '[' or the end");
    return expression;
  }

  private steps(): readonly Step[] {
    const steps: Step[] = [];
    for (;;) {
      if (this.isNext('[')) steps.push({ isDeep: false, selectors: this.bracket() });
      else if (this.peek(METHOD) === undefined && this.isNext('.')) steps.push(this.dotted());
      else return steps;
    }
  }

  private dotted(): Step {
    const isDeep = this.isNext('.');
    if (this.isNext('[')) return { isDeep, selectors: this.bracket() };
    if (this.isNext('*')) return { isDeep, selectors: [{ kind: 'all' }] };
    const name = this.take(NAME);
    if (name === undefined) this.fail("a name, '[' or '*'");
    return { isDeep, selectors: [{ kind: 'name', name }] };
  }

  private bracket(): readonly Selector[] {
    const selectors: Selector[] = [];
    do selectors.push(this.selector());
    while (this.isNextWord(','));
    this.expect(']');
    return selectors;
  }

  private selector(): Selector {
    this.skipBlanks();
    if (this.isNext('*')) return { kind: 'all' };
    if (this.isNext('?')) return { kind: 'filter', condition: this.either() };
    const quote = this.text[this.at];
    if (quote === '"' || quote === "'") return { kind: 'name', name: this.quoted(quote) };
    const from = this.integer();
    if (!this.isNextWord(':')) {
      if (from === undefined) this.fail("a name in quotes, a number, ':', '?' or '*'");
      return { kind: 'index', index: from };
    }
    const to = this.integer();
    const by = this.isNextWord(':') ? this.integer() : undefined;
    return { kind: 'slice', from, to, by: by ?? 1 } as Selector;
  }

  private integer(): number | undefined {
    const digits = this.takeWord(INTEGER);
    return digits === undefined ? undefined : Math.max(-INDEX_MAX, Math.min(INDEX_MAX, Number(digits)));
  }

  /** In single quotes as in double ones, where the other quote needs no escape. */
  private quoted(quote: '"' | "'"): string {
    const from = this.at + 1;
    let end = from;
    while (end < this.text.length && this.text[end] !== quote) end += this.text[end] === '\\' ? 2 : 1;
    if (end >= this.text.length) this.fail(`the closing ${quote}`);
    this.at = end + 1;
    const inside = this.text.slice(from, end);
    const asJson =
      quote === '"' ? inside : inside.replace(/\\'|"/g, (found) => (found === '"' ? '\\"' : "'"));
    return parseJsonAt(`"${asJson}"`, 0).value as string;
  }

  // --- filters -------------------------------------------------------------------------------------------

  private either(): Condition {
    return this.joined('or', '||', () => this.joined('and', '&&', () => this.single()));
  }

  private joined(kind: 'or' | 'and', word: string, next: () => Condition): Condition {
    const parts = [next()];
    while (this.isNextWord(word)) parts.push(next());
    return parts.length === 1 ? parts[0]! : { kind, parts };
  }

  private single(): Condition {
    return this.nested(() =>
      this.isNextWord('!') ? { kind: 'not', part: this.single() } : this.comparison(),
    );
  }

  private comparison(): Condition {
    const left = this.sum();
    const operator = this.takeWord(OPERATOR) as Operator | undefined;
    if (operator === undefined) return left;
    return { kind: 'compare', operator, left: this.computable(left), right: this.computable(this.sum()) };
  }

  private nested<Part>(read: () => Part): Part {
    if (++this.nesting > NESTING_MAX) throw new CommandError('ERR a path is nested too deeply');
    const part = read();
    this.nesting--;
    return part;
  }

  // --- expressions ---------------------------------------------------------------------------------------

  /** Parentheses may hold a condition or an expression. Both are read alike, and a condition is refused where it would be computed with. */
  private computable(part: Condition): Expression {
    if ('parts' in part || part.kind === 'not' || part.kind === 'compare') this.fail('a value');
    return part;
  }

  private sum(): Condition {
    return this.chained(SUM_SIGN, () => this.chained(PRODUCT_SIGN, () => this.signed()));
  }

  private chained(signs: RegExp, next: () => Condition): Condition {
    const first = next();
    const rest: Operation[] = [];
    for (let sign = this.takeWord(signs); sign !== undefined; sign = this.takeWord(signs))
      rest.push([sign as Sign, this.computable(next())]);
    return rest.length === 0 ? first : { kind: 'arithmetic', first: this.computable(first), rest };
  }

  private signed(): Condition {
    const sign = this.takeWord(UNARY_SIGN);
    const operand = this.primary();
    if (sign === undefined) return operand;
    return { kind: 'signed', isNegative: sign === '-', operand: this.computable(operand) };
  }

  private primary(): Condition {
    if (this.isNextWord('(')) {
      const inside = this.either();
      this.expect(')');
      return inside;
    }
    const term = this.term();
    return this.isNext('~') ? { kind: 'call', name: 'keys', args: [term] } : this.withMethods(term);
  }

  /** `a.f(b)` is `f(a, b)`. */
  private withMethods(receiver: Expression): Expression {
    const name = this.take(METHOD)?.slice(1);
    if (name === undefined) return receiver;
    return this.nested(() => this.withMethods({ kind: 'call', name, args: [receiver, ...this.args()] }));
  }

  private args(): readonly Expression[] {
    this.expect('(');
    return this.listed(')', () => this.computable(this.sum()));
  }

  private term(): Expression {
    const first = this.text[this.at];
    if (first === '@' || first === '$') {
      this.at++;
      return { kind: 'query', isFromRoot: first === '$', steps: this.steps() };
    }
    const name = this.take(FUNCTION);
    if (name !== undefined) return { kind: 'call', name, args: this.args() };
    return { kind: 'value', value: this.literal() };
  }

  /** JSON, in which strings may also stand in single quotes. */
  private literal(): Json {
    if (this.isNextWord('[')) return new PlainArray(this.listed(']', () => this.literal()));
    if (this.isNext('{')) return new PlainObject(new Map(this.listed('}', () => this.member())));
    const quote = this.text[this.at];
    if (quote === "'") return this.quoted(quote);
    const { value, end } = parseJsonAt(this.text, this.at);
    this.at = end;
    return value;
  }

  private member(): readonly [string, Json] {
    const name = this.literal();
    if (typeof name !== 'string') this.fail('a name in quotes');
    this.expect(':');
    return [name, this.literal()];
  }

  /** Items between commas, up to the closing bracket. */
  private listed<Item>(close: string, read: () => Item): Item[] {
    const items: Item[] = [];
    if (this.isNextWord(close)) return items;
    do items.push(this.nested(read));
    while (this.isNextWord(','));
    this.expect(close);
    return items;
  }

  // --- characters ----------------------------------------------------------------------------------------

  private peek(pattern: RegExp): string | undefined {
    pattern.lastIndex = this.at;
    return pattern.exec(this.text)?.[0];
  }

  private take(pattern: RegExp): string | undefined {
    const found = this.peek(pattern);
    this.at += found?.length ?? 0;
    return found;
  }

  private takeWord(pattern: RegExp): string | undefined {
    this.skipBlanks();
    return this.at < this.text.length ? this.take(pattern) : undefined;
  }

  private isNext(word: string): boolean {
    if (!this.text.startsWith(word, this.at)) return false;
    this.at += word.length;
    return true;
  }

  private isNextWord(word: string): boolean {
    this.skipBlanks();
    return this.isNext(word);
  }

  private expect(word: string): void {
    if (!this.isNextWord(word)) this.fail(`'${word}'`);
  }

  private skipBlanks(): void {
    while (this.text[this.at] === ' ' || this.text[this.at] === '\t') this.at++;
  }

  private fail(wanted: string): never {
    throw new CommandError(
      `ERR Error occurred on position ${this.at + 1}, expected one of the following: ${wanted}`,
    );
  }
}
