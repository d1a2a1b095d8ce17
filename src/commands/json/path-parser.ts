/**
 * Parses paths into JSON documents: JSONPath (`$.a[?(@.b>1)]..c`) and the legacy syntax, which omits the `$`.
 *
 * A legacy path refers to a single value: commands return that value on its own, and fail if it does not
 * exist. Each parsed path therefore records which syntax it used.
 *
 * Since Redis 8.10, filters can contain expressions (`@.price * 2`, `length(@.tags)`), and an expression can
 * be used instead of a path. This is called a projection. It computes values that have no location in the
 * document, so only commands that return values accept it.
 */
import { CommandError } from '../core/command-spec.js';
import { parseJsonAt } from './parse.js';
import { type Json, PlainArray, PlainObject } from './values.js';

export interface Path {
  /** The path as the client wrote it. */
  readonly text: string;
  readonly isLegacy: boolean;
  readonly steps: readonly PathStep[];
}

export interface Projection extends Omit<Path, 'steps'> {
  readonly expression: Expression;
}

export interface PathStep {
  /** True for recursive descent (`..`), which also applies the selectors to all descendants. */
  readonly isRecursive: boolean;
  readonly selectors: readonly Selector[];
}

export type Selector =
  | { readonly kind: 'name'; readonly name: string }
  | { readonly kind: 'index'; readonly index: number }
  | { readonly kind: 'slice'; readonly from?: number; readonly to?: number; readonly stride: number }
  | { readonly kind: 'all' }
  | { readonly kind: 'filter'; readonly condition: Condition };

/** A filter condition. A bare expression tests whether it has a value. */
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
  | PathQuery
  | { readonly kind: 'value'; readonly value: Json }
  | { readonly kind: 'signed'; readonly isNegative: boolean; readonly operand: Expression }
  | { readonly kind: 'arithmetic'; readonly first: Expression; readonly rest: readonly Operation[] }
  | { readonly kind: 'call'; readonly name: string; readonly args: readonly Expression[] };

export type ArithmeticOperator = '+' | '-' | '*' | '/' | '%';
type Operation = readonly [sign: ArithmeticOperator, operand: Expression];

/** A path inside an expression. It starts at the current element (`@`) or at the document root (`$`). */
export interface PathQuery {
  readonly kind: 'query';
  readonly isFromRoot: boolean;
  readonly steps: readonly PathStep[];
}

/**
 * Matches the start of a JSONPath or a projection. Anything else is a legacy path, including `$name` and
 * `-$name`.
 */
const JSONPATH_START = /^(?:(?:[-+] *)?(?:\$(?:$|[.[~])|\()|[a-z_]\w* *\()/i;
/**
 * As in Redis, a name may contain operator characters, so arithmetic operators need spaces around them:
 * `@.a+1` is the member `a+1`.
 */
const NAME = /[\w`+#%$^/:\u0080-\uffff-]+/y;
const FUNCTION = /[a-z]\w*(?= *\()/iy;
const METHOD = /\.[a-z]\w*(?= *\()/iy;
const INTEGER = /-?\d+/y;
const OPERATOR = /==|!=|<=|>=|=~|<|>|(?:in|nin|subsetof|anyof|noneof|sizeof|size|empty)\b/y;
const SUM_SIGN = /[-+]/y;
const PRODUCT_SIGN = /[*/%]/y;
/** A minus sign directly before a digit is part of the number. */
const UNARY_SIGN = /\+|-(?!\d)/y;
/** The maximum nesting depth of filters, parentheses, negations and function calls. */
const NESTING_MAX = 64;
const INDEX_MAX = 2 ** 48;
const PROJECTION_NOT_ALLOWED =
  'ERR computed/projection expressions are only supported by JSON.GET/JSON.MGET/JSON.RESP';

/** Parses a path. Rejects projections. */
export function parsePath(text: string): Path {
  const path = parsePathOrProjection(text);
  if ('expression' in path) throw new CommandError(PROJECTION_NOT_ALLOWED);
  return path;
}

/** Parses a path or a projection. */
export function parsePathOrProjection(text: string): Path | Projection {
  if (text === '.') return { text, isLegacy: true, steps: [] };
  const isLegacy = !JSONPATH_START.test(text);
  const root = text.startsWith('.') || text.startsWith('[') ? '$' : '$.';
  const expression = new PathParser(isLegacy ? root + text : text).parse();
  const isPath = expression.kind === 'query' && expression.isFromRoot;
  return isPath ? { text, isLegacy, steps: expression.steps } : { text, isLegacy, expression };
}

/** Returns whether a path consists only of single names and indexes, and so matches at most one value. */
export function isStaticPath({ steps }: Path): boolean {
  return steps.every(
    ({ isRecursive, selectors }) =>
      !isRecursive &&
      selectors.length === 1 &&
      (selectors[0]!.kind === 'name' || selectors[0]!.kind === 'index'),
  );
}

class PathParser {
  private nesting = 0;
  private at = 0;

  constructor(private readonly text: string) {}

  parse(): Expression {
    const expression = this.requireExpression(this.sum());
    if (this.at < this.text.length) this.fail("'.', '[' or the end");
    return expression;
  }

  private steps(): readonly PathStep[] {
    const steps: PathStep[] = [];
    for (;;) {
      if (this.consume('[')) steps.push({ isRecursive: false, selectors: this.bracket() });
      else if (this.peek(METHOD) === undefined && this.consume('.')) steps.push(this.dotted());
      else return steps;
    }
  }

  private dotted(): PathStep {
    const isRecursive = this.consume('.');
    if (this.consume('[')) return { isRecursive, selectors: this.bracket() };
    if (this.consume('*')) return { isRecursive, selectors: [{ kind: 'all' }] };
    const name = this.take(NAME);
    if (name === undefined) this.fail("a name, '[' or '*'");
    return { isRecursive, selectors: [{ kind: 'name', name }] };
  }

  private bracket(): readonly Selector[] {
    const selectors: Selector[] = [];
    do selectors.push(this.selector());
    while (this.consumeToken(','));
    this.expect(']');
    return selectors;
  }

  private selector(): Selector {
    this.skipSpaces();
    if (this.consume('*')) return { kind: 'all' };
    if (this.consume('?')) return { kind: 'filter', condition: this.logicalExpression() };
    const quote = this.text[this.at];
    if (quote === '"' || quote === "'") return { kind: 'name', name: this.quoted(quote) };
    const from = this.integer();
    if (!this.consumeToken(':')) {
      if (from === undefined) this.fail("a name in quotes, a number, ':', '?' or '*'");
      return { kind: 'index', index: from };
    }
    const to = this.integer();
    const stride = this.consumeToken(':') ? this.integer() : undefined;
    return { kind: 'slice', from, to, stride: stride ?? 1 } as Selector;
  }

  private integer(): number | undefined {
    const digits = this.takeToken(INTEGER);
    return digits === undefined ? undefined : Math.max(-INDEX_MAX, Math.min(INDEX_MAX, Number(digits)));
  }

  /** Parses a string in single or double quotes. The other kind of quote does not need to be escaped. */
  private quoted(quote: '"' | "'"): string {
    const from = this.at + 1;
    let end = from;
    while (end < this.text.length && this.text[end] !== quote) end += this.text[end] === '\\' ? 2 : 1;
    if (end >= this.text.length) this.fail(`the closing ${quote}`);
    this.at = end + 1;
    const inside = this.text.slice(from, end);
    const asJson =
      quote === '"' ? inside : inside.replace(/\\'|"/g, (match) => (match === '"' ? '\\"' : "'"));
    return parseJsonAt(`"${asJson}"`, 0).value as string;
  }

  // --- Filters ---

  private logicalExpression(): Condition {
    return this.joinedBy('or', '||', () => this.joinedBy('and', '&&', () => this.negatable()));
  }

  private joinedBy(kind: 'or' | 'and', token: string, next: () => Condition): Condition {
    const parts = [next()];
    while (this.consumeToken(token)) parts.push(next());
    return parts.length === 1 ? parts[0]! : { kind, parts };
  }

  private negatable(): Condition {
    return this.nested(() =>
      this.consumeToken('!') ? { kind: 'not', part: this.negatable() } : this.comparison(),
    );
  }

  private comparison(): Condition {
    const left = this.sum();
    const operator = this.takeToken(OPERATOR) as Operator | undefined;
    if (operator === undefined) return left;
    return {
      kind: 'compare',
      operator,
      left: this.requireExpression(left),
      right: this.requireExpression(this.sum()),
    };
  }

  private nested<Part>(read: () => Part): Part {
    if (++this.nesting > NESTING_MAX) throw new CommandError('ERR a path is nested too deeply');
    const part = read();
    this.nesting--;
    return part;
  }

  // --- Expressions ---

  /**
   * Rejects a condition where a value is required. Parentheses can contain either, so both are parsed the
   * same way and checked here.
   */
  private requireExpression(part: Condition): Expression {
    if ('parts' in part || part.kind === 'not' || part.kind === 'compare') this.fail('a value');
    return part;
  }

  private sum(): Condition {
    return this.operatorChain(SUM_SIGN, () => this.operatorChain(PRODUCT_SIGN, () => this.unary()));
  }

  private operatorChain(signs: RegExp, next: () => Condition): Condition {
    const first = next();
    const rest: Operation[] = [];
    for (let sign = this.takeToken(signs); sign !== undefined; sign = this.takeToken(signs))
      rest.push([sign as ArithmeticOperator, this.requireExpression(next())]);
    return rest.length === 0 ? first : { kind: 'arithmetic', first: this.requireExpression(first), rest };
  }

  private unary(): Condition {
    const sign = this.takeToken(UNARY_SIGN);
    const operand = this.primary();
    if (sign === undefined) return operand;
    return { kind: 'signed', isNegative: sign === '-', operand: this.requireExpression(operand) };
  }

  private primary(): Condition {
    if (this.consumeToken('(')) {
      const inside = this.logicalExpression();
      this.expect(')');
      return inside;
    }
    const term = this.term();
    return this.consume('~') ? { kind: 'call', name: 'keys', args: [term] } : this.withMethods(term);
  }

  /** Parses method calls: `a.f(b)` means `f(a, b)`. */
  private withMethods(receiver: Expression): Expression {
    const name = this.take(METHOD)?.slice(1);
    if (name === undefined) return receiver;
    return this.nested(() => this.withMethods({ kind: 'call', name, args: [receiver, ...this.args()] }));
  }

  private args(): readonly Expression[] {
    this.expect('(');
    return this.commaList(')', () => this.requireExpression(this.sum()));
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

  /** Parses a JSON literal, in which strings may also use single quotes. */
  private literal(): Json {
    if (this.consumeToken('[')) return new PlainArray(this.commaList(']', () => this.literal()));
    if (this.consume('{')) return new PlainObject(new Map(this.commaList('}', () => this.member())));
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

  /** Parses comma-separated items up to the closing bracket. */
  private commaList<Item>(close: string, read: () => Item): Item[] {
    const items: Item[] = [];
    if (this.consumeToken(close)) return items;
    do items.push(this.nested(read));
    while (this.consumeToken(','));
    this.expect(close);
    return items;
  }

  // --- Tokens ---

  private peek(pattern: RegExp): string | undefined {
    pattern.lastIndex = this.at;
    return pattern.exec(this.text)?.[0];
  }

  private take(pattern: RegExp): string | undefined {
    const match = this.peek(pattern);
    this.at += match?.length ?? 0;
    return match;
  }

  private takeToken(pattern: RegExp): string | undefined {
    this.skipSpaces();
    return this.at < this.text.length ? this.take(pattern) : undefined;
  }

  private consume(token: string): boolean {
    if (!this.text.startsWith(token, this.at)) return false;
    this.at += token.length;
    return true;
  }

  private consumeToken(token: string): boolean {
    this.skipSpaces();
    return this.consume(token);
  }

  private expect(token: string): void {
    if (!this.consumeToken(token)) this.fail(`'${token}'`);
  }

  private skipSpaces(): void {
    while (this.text[this.at] === ' ' || this.text[this.at] === '\t') this.at++;
  }

  private fail(expected: string): never {
    throw new CommandError(
      `ERR Error occurred on position ${this.at + 1}, expected one of the following: ${expected}`,
    );
  }
}
