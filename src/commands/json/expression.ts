/**
 * Evaluates the expressions in JSONPath filters and projections.
 *
 * Integer arithmetic stays exact as long as the result fits in 64 bits, and division always produces a
 * double. Arithmetic on a non-number and division by zero produce no result.
 */
import { callFunction, type EvalResult, type Load, MultiValue } from './functions.js';
import type { ArithmeticOperator, Expression, PathQuery } from './path-parser.js';
import { isInt64, isNumeric, type Json } from './values.js';

/** Gives an expression access to the document, relative to the element that the filter is testing. */
export interface EvalScope {
  readonly find: (query: PathQuery) => readonly Json[];
  readonly load: Load;
}

export function evaluate(expression: Expression, scope: EvalScope): EvalResult {
  switch (expression.kind) {
    case 'value':
      return expression.value;
    case 'query': {
      const values = scope.find(expression);
      return values.length > 1 ? new MultiValue(values, false) : values[0];
    }
    case 'signed':
      return applyOperator(evaluate(expression.operand, scope), '*', expression.isNegative ? -1n : 1n);
    case 'arithmetic':
      return expression.rest.reduce(
        (left, [operator, right]) => applyOperator(left, operator, evaluate(right, scope)),
        evaluate(expression.first, scope),
      );
    case 'call': {
      const args = expression.args.map((arg) => evaluate(arg, scope));
      return callFunction(expression.name, args, scope.load);
    }
  }
}

const INTEGER_OPS: Readonly<
  Record<Exclude<ArithmeticOperator, '/'>, (left: bigint, right: bigint) => bigint>
> = {
  '+': (left, right) => left + right,
  '-': (left, right) => left - right,
  '*': (left, right) => left * right,
  '%': (left, right) => left % right,
};

const FLOAT_OPS: Readonly<Record<ArithmeticOperator, (left: number, right: number) => number>> = {
  '+': (left, right) => left + right,
  '-': (left, right) => left - right,
  '*': (left, right) => left * right,
  '/': (left, right) => left / right,
  '%': (left, right) => left % right,
};

function applyOperator(left: EvalResult, operator: ArithmeticOperator, right: EvalResult): EvalResult {
  if (!isNumeric(left) || !isNumeric(right)) return undefined;
  if ((operator === '/' || operator === '%') && Number(right) === 0) return undefined;
  const exact =
    operator !== '/' && isInt64(left) && isInt64(right) ? INTEGER_OPS[operator](left, right) : undefined;
  return exact !== undefined && isInt64(exact) ? exact : FLOAT_OPS[operator](Number(left), Number(right));
}
