/**
 * Serializes JSON documents in the RDB format of the RedisJSON module. The encoding versions are:
 * - 0: a tree of nodes, each with a type and its data. A container has a count followed by its elements.
 * - 2: JSON text and then a number. If the number is not 0, two more strings follow, which Talus ignores.
 * - 3: JSON text. Talus writes this version, because all later RedisJSON releases can read it.
 * - 4: CBOR (see `commands/json/cbor.ts`).
 */

import { MalformedValue } from '../../rdb/input.js';
import { type ElementReader, stringElement } from '../../rdb/module-element-reader.js';
import { CommandError } from '../core/command-spec.js';
import type { ModuleType } from '../core/module-type.js';
import { decodeCbor } from './cbor.js';
import { openDocument, putDocument } from './document.js';
import { DEPTH_MAX, parseJsonArgument } from './parse.js';
import { jsonText } from './stringify.js';
import { type Json, PlainArray, PlainObject } from './values.js';

const NODES = 0;
const TEXT_WITH_EXTRAS = 2;
const TEXT = 3;
const CBOR = 4;

const NODE = { null: 1, string: 2, double: 4, integer: 8, boolean: 16, object: 32, array: 64, member: 128 };

export const jsonType: ModuleType = {
  version: TEXT,
  *serialize(view, key) {
    const document = openDocument(view, key);
    document.load([document.root]);
    yield stringElement(Buffer.from(jsonText(document.root)));
  },
  restore(txn, key, elements, version) {
    const value = readDocument(elements, version);
    elements.expectEnd();
    putDocument(txn, key, value);
  },
  memoryUsage: (view, key) => openDocument(view, key).bytes,
};

function readDocument(elements: ElementReader, version: number): Json {
  switch (version) {
    case NODES:
      return readNode(elements, 0);
    case TEXT_WITH_EXTRAS: {
      const text = elements.bytes();
      if (elements.integer() !== 0n) for (let extra = 0; extra < 2; extra++) elements.bytes();
      return parseDocumentText(text);
    }
    case TEXT:
      return parseDocumentText(elements.bytes());
    case CBOR:
      return decodeCbor(elements.bytes());
    default:
      throw new MalformedValue(`unknown JSON encoding version ${version}`);
  }
}

function parseDocumentText(text: Buffer): Json {
  try {
    return parseJsonArgument(text);
  } catch (error) {
    throw error instanceof CommandError ? new MalformedValue(error.message) : error;
  }
}

function readNode(elements: ElementReader, depth: number): Json {
  if (depth > DEPTH_MAX) throw new MalformedValue('JSON document is nested too deeply');
  const kind = elements.count();
  switch (kind) {
    case NODE.null:
      return null;
    case NODE.string:
      return elements.bytes().toString();
    case NODE.double:
      return elements.double();
    case NODE.integer:
      return BigInt.asIntN(64, elements.integer());
    case NODE.boolean:
      return elements.bytes().toString() === '1';
    case NODE.array: {
      const items: Json[] = [];
      for (let remaining = elements.count(); remaining > 0; remaining--)
        items.push(readNode(elements, depth + 1));
      return new PlainArray(items);
    }
    case NODE.object: {
      const map = new Map<string, Json>();
      for (let remaining = elements.count(); remaining > 0; remaining--) {
        if (elements.count() !== NODE.member) throw new MalformedValue('JSON object member has no name');
        const name = elements.bytes().toString();
        map.set(name, readNode(elements, depth + 1));
      }
      return new PlainObject(map);
    }
    default:
      throw new MalformedValue(`unknown JSON node type ${kind}`);
  }
}
