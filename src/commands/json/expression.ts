/**
 * Computes the expressions in filters and projections.
 *
 * Integers stay integers as long as they fit 64 bits; a quotient is always a double. Arithmetic with what is no number, or a division by zero,
 * gives nothing.
 */
import { call, type Load, type Result, Several } from './functions.js';
import type { Expression, Query, Sign } from './path-parser.js';
import { isInt64, isNumeric, type Json } from './values.js';

/** The document, as seen from the element that a filter looks at. */
export interface Scope {
  readonly find: (query: Query) => readonly Json[];
  readonly load: Load;
}

export function evaluate(expression: Expression, scope: Scope): Result {
  switch (expression.kind) {
    case 'value':
      return expression.value;
    case 'query': {
      const values = scope.find(expression);
      return values.length > 1 ? new Several(values, false) : values[0];
    }
    case 'signed':
      return computed(evaluate(expression.operand, scope), '*', expression.isNegative ? -1n : 1n);
    case 'arithmetic':
      return expression.rest.reduce(
        (left, [sign, right]) => computed(left, sign, evaluate(right, scope)),
        evaluate(expression.first, scope),
      );
    case 'call': {
      const args = expression.args.map((one) => evaluate(one, scope));
      return call(expression.name, args, scope.load);
    }
  }
}

const WHOLE: Readonly<Record<Exclude<Sign, '/'>, (left: bigint, right: bigint) => bigint>> = {
  '+': (left, right) => left + right,
  '-': (left, right) => left - right,
  '*': (left, right) => left * right,
  '%': (left, right) => left % right,
};

const FRACTIONAL: Readonly<Record<Sign, (left: number, right: number) => number>> = {
  '+': (left, right) => left + right,
  '-': (left, right) => left - right,
  '*': (left, right) => left * right,
  '/': (left, right) => left / right,
  '%': (left, right) => left % right,
};

function computed(left: Result, sign: Sign, right: Result): Result {
  if (!isNumeric(left) || !isNumeric(right)) return undefined;
  if ((sign === '/' || sign === '%') && Number(right) === 0) return undefined;
  const whole = sign !== '/' && isInt64(left) && isInt64(right) ? WHOLE[sign](left, right) : undefined;
  return whole !== undefined && isInt64(whole) ? whole : FRACTIONAL[sign](Number(left), Number(right));
}
