/** Compiles the expressions of APPLY and FILTER. A property that a row lacks is null. */
import { CommandError } from '../../commands/core/command-spec.js';
import { quote } from '../arguments.js';
import type { QueryText } from '../messages.js';
import { removeEscapes, Scanner } from '../query/scanner.js';
import type { Meter } from './budget.js';
import { FUNCTIONS } from './functions.js';
import { pow } from './portable-math.js';
import { compareValues, isTrue, numberOf, type Row, sizeOf, type Value } from './values.js';

const EXPRESSION_BYTES_MAX = 64 * 1024;
const DEPTH_MAX = 100;
const OPERANDS_MAX = 1000;

type Evaluate = (row: Row, budget: Meter) => Value;
type Operator = (left: Evaluate, right: Evaluate) => Evaluate;
type Operators = readonly (readonly [token: string, precedence: number, operator: Operator])[];

export interface Expression {
  readonly evaluate: Evaluate;
  /** The names of the properties that the expression reads. */
  readonly properties: readonly string[];
}

function requireNumber(value: Value): number {
  const number = numberOf(value);
  if (number === undefined) throw new CommandError('Could not convert value to a number');
  return number;
}

function binary(compute: (a: Value, b: Value) => Value): Operator {
  return (left, right) => (row, budget) => compute(left(row, budget), right(row, budget));
}

function arithmetic(compute: (a: number, b: number) => number): Operator {
  return binary((a, b) => (a === null || b === null ? null : compute(requireNumber(a), requireNumber(b))));
}

function ordering(accepts: (order: number) => boolean): Operator {
  return binary((a, b) => {
    if (a === null || b === null) return 0;
    const isNumeric = typeof a === 'number' || typeof b === 'number';
    return Number(
      accepts(isNumeric ? compareValues(requireNumber(a), requireNumber(b)) : compareValues(a, b)),
    );
  });
}

function isEqual(a: Value, b: Value): boolean {
  return a === null || b === null ? a === b : compareValues(a, b) === 0;
}

/** Unlike `**`, it follows C for the bases 1 and -1. */
function power(raise: (base: number, exponent: number) => number): Operator {
  return arithmetic((base, exponent) =>
    base === 1 || (base === -1 && Math.abs(exponent) === Number.POSITIVE_INFINITY)
      ? 1
      : raise(base, exponent),
  );
}

const NOT_PRECEDENCE = 3;
const POWER_PRECEDENCE = 7;
/** A token comes before any token that is its prefix. */
const OPERATORS: Operators = [
  [
    '||',
    1,
    (left, right) => (row, budget) => Number(isTrue(left(row, budget)) || isTrue(right(row, budget))),
  ],
  [
    '&&',
    2,
    (left, right) => (row, budget) => Number(isTrue(left(row, budget)) && isTrue(right(row, budget))),
  ],
  ['==', 4, binary((a, b) => Number(isEqual(a, b)))],
  ['!=', 4, binary((a, b) => Number(!isEqual(a, b)))],
  ['<=', 4, ordering((order) => order <= 0)],
  ['>=', 4, ordering((order) => order >= 0)],
  ['<', 4, ordering((order) => order < 0)],
  ['>', 4, ordering((order) => order > 0)],
  ['+', 5, arithmetic((a, b) => a + b)],
  ['-', 5, arithmetic((a, b) => a - b)],
  ['*', 6, arithmetic((a, b) => a * b)],
  // As in Redis, a division by zero is never infinite.
  ['/', 6, arithmetic((a, b) => (b === 0 ? Number.NaN : a / b))],
  ['%', 6, arithmetic((a, b) => a % b)],
];
/** The last digit of `**` depends on the version of Node.js, but `pow` is too slow for every row of a query. */
const QUERY_OPERATORS: Operators = [...OPERATORS, ['^', POWER_PRECEDENCE, power((a, b) => a ** b)]];
const INDEX_OPERATORS: Operators = [...OPERATORS, ['^', POWER_PRECEDENCE, power(pow)]];

export function compileExpression(text: string, params: QueryText['params']): Expression {
  return compile(text, params, QUERY_OPERATORS);
}

/** Compiles the FILTER of FT.CREATE, which has the same result on every replica. */
export function compileIndexFilter(text: string): Expression {
  return compile(text, [], INDEX_OPERATORS);
}

function compile(text: string, params: QueryText['params'], operators: Operators): Expression {
  if (text.length > EXPRESSION_BYTES_MAX) throw new CommandError('The expression is longer than 64 KiB');
  const scanner = new Scanner(text, new Map(params));
  const compiler = new Compiler(scanner, operators);
  const evaluate = compiler.expression();
  if (scanner.peek() !== '') throw scanner.syntaxError();
  return { evaluate, properties: [...compiler.properties] };
}

/** Accounts for the work that the consumer of a value does with it. */
function metered(evaluate: Evaluate): Evaluate {
  return (row, budget) => {
    const value = evaluate(row, budget);
    budget.work(sizeOf(value));
    return value;
  };
}

class Compiler {
  readonly properties = new Set<string>();
  private depth = 0;
  private operands = 0;

  constructor(
    private readonly scanner: Scanner,
    private readonly operators: Operators,
  ) {}

  expression(precedenceMin = 0): Evaluate {
    const { scanner } = this;
    if (++this.depth > DEPTH_MAX)
      throw new CommandError(`The expression is nested more than ${DEPTH_MAX} levels deep`);
    if (++this.operands > OPERANDS_MAX)
      throw new CommandError(`The expression has more than ${OPERANDS_MAX} terms`);
    let left = metered(this.operand());
    for (;;) {
      const found = this.operators.find(([token]) => scanner.startsWith(token));
      if (found === undefined || found[1] < precedenceMin) break;
      const [token, precedence, operator] = found;
      scanner.expect(token);
      left = operator(left, this.expression(precedence === POWER_PRECEDENCE ? precedence : precedence + 1));
    }
    this.depth--;
    return left;
  }

  private operand(): Evaluate {
    const { scanner } = this;
    const next = scanner.peek();
    if (scanner.accept('(')) {
      const inner = this.expression();
      scanner.expect(')');
      return inner;
    }
    if (scanner.accept('!')) {
      const inner = this.expression(NOT_PRECEDENCE);
      return (row, budget) => Number(!isTrue(inner(row, budget)));
    }
    if (scanner.accept('-') || scanner.accept('+')) {
      const sign = next === '-' ? -1 : 1;
      return arithmetic((a, b) => a * b)(() => sign, this.expression(POWER_PRECEDENCE + 1));
    }
    if (scanner.accept('@')) {
      const name = scanner.word();
      if (name === '') throw scanner.syntaxError();
      this.properties.add(name);
      return (row) => row.get(name) ?? null;
    }
    const constant = this.constant(next);
    return constant === undefined ? this.call() : () => constant;
  }

  private constant(next: string): Value | undefined {
    const { scanner } = this;
    if (next === '"' || next === "'") return removeEscapes(scanner.quoted());
    if (next === '$') return scanner.param();
    if (/[\d.]/.test(next)) return scanner.number();
    if (scanner.acceptKeyword('INF')) return Number.POSITIVE_INFINITY;
    return scanner.acceptKeyword('NULL') ? null : undefined;
  }

  private call(): Evaluate {
    const { scanner } = this;
    const name = scanner.word().toLowerCase();
    if (name === '') throw scanner.syntaxError();
    if (!scanner.accept('(')) throw new CommandError(`Unknown symbol '${quote(name)}'`);
    const found = FUNCTIONS.get(name);
    if (found === undefined) throw new CommandError(`Unknown function name '${quote(name)}'`);
    const args = scanner.peek() === ')' ? [] : [this.expression()];
    while (scanner.accept(',')) args.push(this.expression());
    scanner.expect(')');
    const [argumentsMin, argumentsMax, call] = found;
    if (args.length < argumentsMin || args.length > argumentsMax)
      throw new CommandError(`Wrong number of arguments for function '${name}'`);
    // Only the chosen branch is evaluated, because the other one may fail.
    if (name === 'case') return (row, budget) => args[isTrue(args[0]!(row, budget)) ? 1 : 2]!(row, budget);
    return (row, budget) =>
      call(
        args.map((argument) => argument(row, budget)),
        budget,
      );
  }
}
