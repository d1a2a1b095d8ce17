/**
 * Conditions in paths: which elements `[?(...)]` takes.
 *
 * Where a side of a comparison has several values, one that fits is enough; where it has none, nothing equals it. Integers and fractions are
 * compared as numbers. Values of different types, arrays and objects have no order.
 */
import { evaluate, type Scope } from './expression.js';
import {
  elementsOf,
  integerOf,
  type Load,
  lengthOf,
  matches,
  type Result,
  Several,
  valuesOf,
} from './functions.js';
import type { Condition, Expression, Operator } from './path-parser.js';
import { isContainer, isNumeric, isSame, type Json } from './values.js';

export function holds(condition: Condition, scope: Scope): boolean {
  switch (condition.kind) {
    case 'or':
      return condition.parts.some((part) => holds(part, scope));
    case 'and':
      return condition.parts.every((part) => holds(part, scope));
    case 'not':
      return !holds(condition.part, scope);
    case 'compare': {
      const { operator, left, right } = condition;
      return RELATIONS[operator](evaluate(left, scope), evaluate(right, scope), scope.load);
    }
    default:
      return passes(condition, scope);
  }
}

/** A `false` in the document is a value that exists; one that is written in the path, or that a pattern gives, fails the test. */
function passes(test: Expression, scope: Scope): boolean {
  const result = evaluate(test, scope);
  const isVerdict =
    test.kind === 'value' || (test.kind === 'call' && ['match', 'search'].includes(test.name));
  return isVerdict ? result !== false : valuesOf(result).length > 0;
}

type Relation = (left: Result, right: Result, load: Load) => boolean;

const equals = forAny(isEqual);
const isMember: Relation = (left, right, load) =>
  !(left instanceof Several && left.isList) && valuesOf(left).some(memberTest(right, load));
const overlaps = betweenSets('some');
const hasSize = bySize((size, wanted) => integerOf(wanted, Math.trunc) === BigInt(size));

const RELATIONS: Readonly<Record<Operator, Relation>> = {
  '==': equals,
  '!=': not(equals),
  '<': forAny((left, right) => areOrdered(left, right) && left! < right!),
  '<=': forAny((left, right) => areOrdered(left, right) && left! <= right!),
  '>': forAny((left, right) => areOrdered(left, right) && left! > right!),
  '>=': forAny((left, right) => areOrdered(left, right) && left! >= right!),
  '=~': forAny((text, pattern) => matches(text, pattern, 'part')),
  in: isMember,
  nin: not(isMember),
  subsetof: betweenSets('every'),
  anyof: overlaps,
  noneof: not(overlaps),
  size: hasSize,
  sizeof: hasSize,
  empty: bySize((size, wanted) => wanted === (size === 0)),
};

function not(relation: Relation): Relation {
  return (left, right, load) => !relation(left, right, load);
}

function forAny(fits: (left: Json, right: Json) => boolean): Relation {
  return (left, right) => valuesOf(left).some((one) => valuesOf(right).some((other) => fits(one, other)));
}

function betweenSets(quantifier: 'some' | 'every'): Relation {
  return (left, right, load) => {
    const isInRight = memberTest(right, load);
    return wholesOf(left).some((one) => elementsOf(one, load)?.[quantifier](isInRight));
  };
}

function bySize(fits: (size: number, wanted: Json) => boolean): Relation {
  return (left, right) =>
    wholesOf(left)
      .map(lengthOf)
      .some((size) => size !== undefined && valuesOf(right).some((wanted) => fits(size, wanted)));
}

/** Each value that a query found stands by itself, and a list that a function made stands as one array. */
function wholesOf(result: Result): readonly Result[] {
  return result instanceof Several && !result.isList ? result.values : [result];
}

/** Scalars are looked up, so that two long arrays of them are compared in linear time. */
function memberTest(list: Result, load: Load): (value: Json) => boolean {
  const keyOf = (value: Json): Json =>
    typeof value === 'number' && Number.isInteger(value) ? BigInt(value) : value;
  const elements = elementsOf(list, load) ?? [];
  const keys = new Set(elements.map(keyOf));
  return (value) =>
    isContainer(value) ? elements.some((one) => isSame(one, value)) : keys.has(keyOf(value));
}

/** As in Redis `false` is less than `true`, and `null` is as much as `null`. */
function areOrdered(left: Json, right: Json): boolean {
  if (isNumeric(left)) return isNumeric(right);
  return !isContainer(left) && !isContainer(right) && typeof left === typeof right;
}

function isEqual(left: Json, right: Json): boolean {
  // biome-ignore lint/suspicious/noDoubleEquals: an integer equals the fraction of the same value.
  return isNumeric(left) && isNumeric(right) ? left == right : isSame(left, right);
}
