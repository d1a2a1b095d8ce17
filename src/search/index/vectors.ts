/** The binary formats of vectors, which are little-endian, and the exact distances between them. */

import { squaredNorm } from '../vectors/centroids.js';
import type { VectorField } from './definition.js';

type ElementType = VectorField['elementType'];

const ELEMENT_BYTES: Readonly<Record<ElementType, number>> = {
  FLOAT32: 4,
  FLOAT64: 8,
  FLOAT16: 2,
  BFLOAT16: 2,
  INT8: 1,
  UINT8: 1,
};

export type Vector = Float32Array | Float64Array | Int8Array | Uint8Array;

export function vectorBytes({ elementType, dimensions }: VectorField): number {
  return ELEMENT_BYTES[elementType] * dimensions;
}

/** Returns the type in which postings hold the vectors. JSON numbers are not rounded to 16 bits. */
export function storedType({ elementType }: VectorField, keyType: 'HASH' | 'JSON'): ElementType {
  return keyType === 'JSON' && ELEMENT_BYTES[elementType] === 2 ? 'FLOAT32' : elementType;
}

/** Encodes the numbers of a JSON array in the field's stored type. */
export function encodeVector(field: VectorField, numbers: readonly number[]): string {
  const { buffer } = arrayType(storedType(field, 'JSON')).from(numbers);
  return Buffer.from(buffer).toString('latin1');
}

function arrayType(type: ElementType): {
  from(numbers: readonly number[]): Vector;
  new (b: ArrayBuffer): Vector;
} {
  if (type === 'FLOAT64') return Float64Array;
  if (type === 'INT8') return Int8Array;
  return type === 'UINT8' ? Uint8Array : Float32Array;
}

let scratch = Buffer.from(new ArrayBuffer(4096));

/** Decodes one or more consecutive vectors. The result is valid only until the next call. */
export function decodeVectors(type: ElementType, bytes: string): Vector {
  if (scratch.length < bytes.length) scratch = Buffer.from(new ArrayBuffer(bytes.length * 2));
  scratch.write(bytes, 'latin1');
  const count = bytes.length / ELEMENT_BYTES[type];
  const buffer = scratch.buffer as ArrayBuffer;
  switch (type) {
    case 'FLOAT32':
      return new Float32Array(buffer, 0, count);
    case 'FLOAT64':
      return new Float64Array(buffer, 0, count);
    case 'INT8':
      return new Int8Array(buffer, 0, count);
    case 'UINT8':
      return new Uint8Array(buffer, 0, count);
    case 'FLOAT16':
      return new Float32Array(new Float16Array(buffer, 0, count));
    case 'BFLOAT16':
      return new Float32Array(
        Uint32Array.from(new Uint16Array(buffer, 0, count), (bits) => bits << 16).buffer,
      );
  }
}

/**
 * Returns a function that computes the distance from the query to the nearest vector in a posting's value. As in
 * Redis, L2 is the squared distance, and IP and COSINE are 1 minus the similarity.
 */
export function distanceFrom(
  field: VectorField,
  keyType: 'HASH' | 'JSON',
  blob: string,
): (value: string) => number {
  const query = new Float64Array(decodeVectors(field.elementType, blob));
  const queryNorm = Math.sqrt(squaredNorm(query));
  const type = storedType(field, keyType);
  return (value) => {
    const vectors = decodeVectors(type, value);
    let nearest = Number.MAX_VALUE;
    for (let offset = 0; offset < vectors.length; offset += query.length) {
      const distance =
        field.metric === 'L2'
          ? squaredDistance(query, vectors, offset)
          : 1 - similarity(query, vectors, offset, field.metric === 'COSINE' ? queryNorm : undefined);
      if (distance < nearest) nearest = distance;
    }
    return nearest;
  };
}

function squaredDistance(query: Float64Array, vectors: Vector, offset: number): number {
  let sum = 0;
  for (let at = 0; at < query.length; at++) {
    const difference = query[at]! - vectors[offset + at]!;
    sum += difference * difference;
  }
  return sum;
}

/** Returns the inner product, or the cosine if the norm of the query is given. */
function similarity(
  query: Float64Array,
  vectors: Vector,
  offset: number,
  queryNorm: number | undefined,
): number {
  let product = 0;
  let squares = 0;
  for (let at = 0; at < query.length; at++) {
    const element = vectors[offset + at]!;
    product += query[at]! * element;
    squares += element * element;
  }
  if (queryNorm === undefined) return product;
  return queryNorm === 0 || squares === 0 ? 0 : product / (queryNorm * Math.sqrt(squares));
}
