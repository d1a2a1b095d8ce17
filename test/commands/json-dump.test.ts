/** Tests DUMP and RESTORE of JSON documents in each encoding that RedisJSON has used. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeDumpPayload } from '../../src/rdb/dump-payload.js';
import { integerElement, stringElement } from '../../src/rdb/module-element-reader.js';
import type { ModuleElement } from '../../src/rdb/value.js';
import { writeValue } from '../../src/rdb/write-value.js';
import { FakeSlot } from './fake-slot.js';
import { execute, show } from './harness.js';

function call(slot: FakeSlot, ...args: readonly (string | Buffer)[]): string {
  return show(
    execute(
      slot,
      args.map((arg) => Buffer.from(arg)),
    ),
  );
}

function document(slot: FakeSlot, key: string): string {
  const reply = execute(slot, [Buffer.from('json.get'), Buffer.from(key)]);
  assert.ok(reply.kind === 'bulk');
  return reply.bytes.toString();
}

function restored(version: number, ...elements: readonly ModuleElement[]): string {
  const slot = new FakeSlot(1000);
  const dump = encodeDumpPayload(writeValue({ kind: 'module', module: 'ReJSON-RL', version, elements }));
  const reply = call(slot, 'restore', 'k', '0', dump);
  return reply === '+OK' ? document(slot, 'k') : reply;
}

const text = (arg: string): ModuleElement => stringElement(Buffer.from(arg));
const cbor = (hex: string): ModuleElement => stringElement(Buffer.from(hex.replaceAll(' ', ''), 'hex'));

test('documents of any shape survive DUMP and RESTORE', () => {
  const slot = new FakeSlot(1000);
  const small = '{"pier":[1,2.0,"ü",null]}';
  const large = JSON.stringify({ pier: Array.from({ length: 200 }, (_, i) => ({ i, rope: 'r'.repeat(i) })) });
  for (const written of [small, large, '"alone"', '[]']) {
    call(slot, 'json.set', 'k', '$', written);
    const dump = execute(slot, [Buffer.from('dump'), Buffer.from('k')]);
    assert.ok(dump.kind === 'bulk');
    assert.equal(call(slot, 'restore', 'copy', '0', dump.bytes, 'replace'), '+OK');
    assert.equal(document(slot, 'copy'), written);
  }
});

test('reads the text encoding, with or without the trailing data of version 2', () => {
  assert.equal(restored(3, text('{"a":[true]}')), '{"a":[true]}');
  assert.equal(restored(2, text('[7]'), integerElement(0)), '[7]');
  assert.equal(restored(2, text('[7]'), integerElement(1), text('index'), text('$')), '[7]');
  assert.equal(restored(3, text('{"a":')), '-ERR Bad data format');
});

test('reads the node encoding of version 0', () => {
  const number = (value: number | bigint): ModuleElement => integerElement(value);
  const member = [number(128), text('pier')];
  const list = [number(64), number(3), number(8), number(-5n), number(16), text('1'), number(1)];
  assert.equal(restored(0, number(32), number(1), ...member, ...list), '{"pier":[-5,true,null]}');
  assert.equal(restored(0, number(64), number(2 ** 40), number(1)), '-ERR Bad data format');
  assert.equal(restored(0, number(3)), '-ERR Bad data format');
});

test('reads the CBOR encoding, including typed arrays', () => {
  assert.equal(restored(4, cbor('a2 6161 83 01 20 f6 6162 f5')), '{"a":[1,-1,null],"b":true}');
  assert.equal(restored(4, cbor('9f fb 4004000000000000 f9 3e00 ff')), '[2.5,1.5]');
  assert.equal(restored(4, cbor('d8 45 44 0100 ff00')), '[1,255]');
  assert.equal(restored(4, cbor('d8 55 44 cdcccc3d')), '[0.1]');
  assert.equal(restored(4, cbor('d8 54 42 cd34')), '[0.3]');
  assert.equal(restored(4, cbor('1b ffffffffffffffff')), '18446744073709551615');
  for (const broken of ['82 01', '9b ffffffffffffffff', '41 00', '01 01', 'd8 45 41 00', 'a1 01 01', '']) {
    assert.equal(restored(4, cbor(broken)), '-ERR Bad data format', broken);
  }
});
