/**
 * Conditions in paths: which elements `[?(...)]` takes.
 *
 * Where a side of a comparison has several values, one that fits is enough; where it has none, nothing equals it. Integers and fractions are
 * compared as numbers. Values of different types, arrays and objects have no order.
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

/** A `false` in the document is a value that exists; one that is written in the path, or that a pattern gives, fails the test. */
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

/** Each value that a query found stands by itself, and a list that a function made stands as one array. */
function operandValues(result: EvalResult): readonly EvalResult[] {
  return result instanceof MultiValue && !result.isList ? result.values : [result];
}

/** Scalars are looked up, so that two long arrays of them are compared in linear time. */
function memberTest(list: EvalResult, load: Load): (value: Json) => boolean {
  const toSetKey = (value: Json): Json =>
    typeof value === 'number' && Number.isInteger(value) ? BigInt(value) : value;
  const elements = resultElements(list, load) ?? [];
  const keys = new Set(elements.map(toSetKey));
  return (value) =>
    isContainer(value) ? elements.some((item) => jsonEquals(item, value)) : keys.has(toSetKey(value));
}

/** As in Redis `false` is less than `true`, and `null` is as much as `null`. */
function areComparable(left: Json, right: Json): boolean {
  if (isNumeric(left)) return isNumeric(right);
  return !isContainer(left) && !isContainer(right) && typeof left === typeof right;
}

function isEqual(left: Json, right: Json): boolean {
  // biome-ignore lint/suspicious/noDoubleEquals: an integer equals the fraction of the same value.
  return isNumeric(left) && isNumeric(right) ? left == right : jsonEquals(left, right);
}
