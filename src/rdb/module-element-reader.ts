/**
 * Reads the elements of a Redis module's serialized value in order, and checks that each has the expected
 * type.
 */
import { MalformedValue } from './input.js';
import type { ModuleElement } from './value.js';

export class ElementReader {
  private at = 0;

  constructor(private readonly elements: readonly ModuleElement[]) {}

  /** Reads a 64-bit integer. Redis writes signed integers as if they were unsigned. */
  integer(): bigint {
    const element = this.next();
    if (element.kind !== 'unsigned' && element.kind !== 'signed') throw unexpectedElement(element);
    return BigInt.asUintN(64, element.value);
  }

  /** Reads a non-negative integer that must not exceed `max`. */
  count(max = Number.MAX_SAFE_INTEGER): number {
    const value = this.integer();
    if (value > BigInt(max)) throw new MalformedValue(`integer ${value} is out of range`);
    return Number(value);
  }

  double(): number {
    const element = this.next();
    if (element.kind !== 'double') throw unexpectedElement(element);
    return element.value;
  }

  bytes(): Buffer {
    const element = this.next();
    if (element.kind !== 'string') throw unexpectedElement(element);
    return element.bytes;
  }

  expectEnd(): void {
    if (this.at < this.elements.length)
      throw new MalformedValue('unexpected elements after the end of the module value');
  }

  private next(): ModuleElement {
    const element = this.elements[this.at++];
    if (element === undefined) throw new MalformedValue('the module value is truncated');
    return element;
  }
}

function unexpectedElement({ kind }: ModuleElement): MalformedValue {
  return new MalformedValue(`unexpected module element of type ${kind}`);
}

export function integerElement(value: number | bigint): ModuleElement {
  return { kind: 'unsigned', value: BigInt(value) };
}

export function doubleElement(value: number): ModuleElement {
  return { kind: 'double', value };
}

export function stringElement(bytes: Buffer): ModuleElement {
  return { kind: 'string', bytes };
}
