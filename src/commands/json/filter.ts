/**
 * Evaluates JSONPath filter conditions, which decide which elements `[?(...)]` selects.
 *
 * If a side of a comparison has several values, the comparison holds if any of them satisfies it. If a side
 * has no value, it equals nothing. Integers and floats are compared numerically. Arrays, objects and values
 * of different types have no order.
 */
import { type EvalScope, evaluate } from './expression.js';
import {
  type EvalResult,
  type Load,
  MultiValue,
  matchesRegex,
  resultElements,
  resultLength,
  resultValues,
  toInt64,
} from './functions.js';
import type { Condition, Expression, Operator } from './path-parser.js';
import { isContainer, isNumeric, type Json, jsonEquals } from './values.js';

export function evaluateCondition(condition: Condition, scope: EvalScope): boolean {
  switch (condition.kind) {
    case 'or':
      return condition.parts.some((part) => evaluateCondition(part, scope));
    case 'and':
      return condition.parts.every((part) => evaluateCondition(part, scope));
    case 'not':
      return !evaluateCondition(condition.part, scope);
    case 'compare': {
      const { operator, left, right } = condition;
      return RELATIONS[operator](evaluate(left, scope), evaluate(right, scope), scope.load);
    }
    default:
      return passesExistenceTest(condition, scope);
  }
}

/**
 * Evaluates a bare expression as a test. A `false` in the document passes, because the value exists. A
 * literal `false` in the path, or one that `match` or `search` returns, fails.
 */
function passesExistenceTest(test: Expression, scope: EvalScope): boolean {
  const result = evaluate(test, scope);
  const isBooleanResult =
    test.kind === 'value' || (test.kind === 'call' && ['match', 'search'].includes(test.name));
  return isBooleanResult ? result !== false : resultValues(result).length > 0;
}

type Relation = (left: EvalResult, right: EvalResult, load: Load) => boolean;

const equals = anyPair(isEqual);
const isMember: Relation = (left, right, load) =>
  !(left instanceof MultiValue && left.isList) && resultValues(left).some(memberTest(right, load));
const overlaps = setRelation('some');
const hasSize = sizeRelation((size, expected) => toInt64(expected, Math.trunc) === BigInt(size));

const RELATIONS: Readonly<Record<Operator, Relation>> = {
  '==': equals,
  '!=': not(equals),
  '<': anyPair((left, right) => areComparable(left, right) && left! < right!),
  '<=': anyPair((left, right) => areComparable(left, right) && left! <= right!),
  '>': anyPair((left, right) => areComparable(left, right) && left! > right!),
  '>=': anyPair((left, right) => areComparable(left, right) && left! >= right!),
  '=~': anyPair((text, pattern) => matchesRegex(text, pattern, 'part')),
  in: isMember,
  nin: not(isMember),
  subsetof: setRelation('every'),
  anyof: overlaps,
  noneof: not(overlaps),
  size: hasSize,
  sizeof: hasSize,
  empty: sizeRelation((size, expected) => expected === (size === 0)),
};

function not(relation: Relation): Relation {
  return (left, right, load) => !relation(left, right, load);
}

function anyPair(predicate: (left: Json, right: Json) => boolean): Relation {
  return (left, right) =>
    resultValues(left).some((item) => resultValues(right).some((other) => predicate(item, other)));
}

function setRelation(quantifier: 'some' | 'every'): Relation {
  return (left, right, load) => {
    const isInRight = memberTest(right, load);
    return operandValues(left).some((item) => resultElements(item, load)?.[quantifier](isInRight));
  };
}

function sizeRelation(predicate: (size: number, expected: Json) => boolean): Relation {
  return (left, right) =>
    operandValues(left)
      .map(resultLength)
      .some(
        (size) => size !== undefined && resultValues(right).some((expected) => predicate(size, expected)),
      );
}

/**
 * Splits a result into operands. Each value that a query matched is a separate operand, but a list built by a
 * function is a single array.
 */
function operandValues(result: EvalResult): readonly EvalResult[] {
  return result instanceof MultiValue && !result.isList ? result.values : [result];
}

/**
 * Returns a membership test for `list`. Scalars are looked up in a set, so that comparing two long arrays of
 * scalars takes linear time.
 */
function memberTest(list: EvalResult, load: Load): (value: Json) => boolean {
  const toSetKey = (value: Json): Json =>
    typeof value === 'number' && Number.isInteger(value) ? BigInt(value) : value;
  const elements = resultElements(list, load) ?? [];
  const keys = new Set(elements.map(toSetKey));
  return (value) =>
    isContainer(value) ? elements.some((item) => jsonEquals(item, value)) : keys.has(toSetKey(value));
}

/**
 * Returns whether two values can be ordered. As in Redis, `false` is less than `true`, and `null` compares
 * equal to `null`.
 */
function areComparable(left: Json, right: Json): boolean {
  if (isNumeric(left)) return isNumeric(right);
  return !isContainer(left) && !isContainer(right) && typeof left === typeof right;
}

function isEqual(left: Json, right: Json): boolean {
  // biome-ignore lint/suspicious/noDoubleEquals: an integer equals the fraction of the same value.
  return isNumeric(left) && isNumeric(right) ? left == right : jsonEquals(left, right);
}
