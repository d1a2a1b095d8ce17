/**
 * Converts between RESP replies and Lua values.
 *
 * A script receives replies in their RESP2 form unless it selects RESP3 with `redis.setresp`, regardless of
 * its client's protocol.
 *
 * Three reply kinds have no RESP type of their own. `pairs` is nested in RESP3 and flat in RESP2, `keyed` is
 * a map in RESP3 and nested arrays in RESP2, and `either` holds a separate reply for each protocol.
 */
import { formatDouble } from '../resp/number.js';
import { array, error, integer, latin1, map, NULL, type Reply, simple } from '../resp/reply.js';
import { toInt64 } from './libraries/numbers.js';
import { countCopy, type LuaHost } from './lua-host.js';
import { type LuaState, TYPE } from './vm/lua-vm.js';

type Entries = readonly (readonly [Reply, Reply])[];

/** The steps charged to the instruction budget for each element, in addition to the cost of its contents. */
const ELEMENT_STEPS = 30;

export function pushReply(host: LuaHost, state: LuaState, reply: Reply): void {
  const { vm, protocol } = host;
  const { lua } = vm;
  vm.charge(ELEMENT_STEPS);
  switch (reply.kind) {
    case 'latin1':
      return vm.pushText(state, reply.text);
    case 'bulk':
    case 'raw':
      return vm.pushBytes(state, reply.bytes);
    case 'integer':
      return lua.lua_pushnumber(state, Number(reply.value));
    case 'null':
      return protocol === 3 ? lua.lua_pushnil(state) : lua.lua_pushboolean(state, 0);
    case 'simple':
      return pushSingleFieldTable(host, state, 'ok', reply.text);
    case 'error':
      return pushError(host, state, reply.text, true);
    case 'array':
    case 'push':
      return pushItems(host, state, reply.items);
    case 'either':
      return pushReply(host, state, protocol === 3 ? reply.resp3 : reply.resp2);
    default:
      return protocol === 3 ? pushAsResp3(host, state, reply) : pushAsResp2(host, state, reply);
  }
}

type Resp3Reply = Extract<
  Reply,
  { kind: 'set' | 'map' | 'pairs' | 'keyed' | 'double' | 'boolean' | 'verbatim' }
>;

/** Pushes a reply of a RESP3-only type in its RESP2 form. */
function pushAsResp2(host: LuaHost, state: LuaState, reply: Resp3Reply): void {
  const { vm } = host;
  switch (reply.kind) {
    case 'set':
      return pushItems(host, state, reply.items);
    case 'map':
    case 'pairs':
      return pushItems(host, state, reply.entries.flat());
    case 'keyed':
      return pushItems(host, state, reply.entries.map(array));
    case 'double':
      return vm.pushText(state, reply.text ?? formatDouble(reply.value));
    case 'boolean':
      return vm.lua.lua_pushnumber(state, reply.value ? 1 : 0);
    case 'verbatim':
      return vm.pushBytes(state, reply.bytes);
  }
}

function pushAsResp3(host: LuaHost, state: LuaState, reply: Resp3Reply): void {
  const { vm } = host;
  const { lua } = vm;
  if (reply.kind === 'boolean') return lua.lua_pushboolean(state, reply.value ? 1 : 0);
  if (reply.kind === 'pairs') return pushItems(host, state, reply.entries.map(array));
  lua.lua_createtable(state, 0, 1);
  switch (reply.kind) {
    case 'set':
      pushMembers(
        host,
        state,
        reply.items.map((item) => [item, TRUE]),
      );
      return vm.setField(state, -2, 'set');
    case 'map':
    case 'keyed':
      pushMembers(host, state, reply.entries);
      return vm.setField(state, -2, 'map');
    case 'double':
      lua.lua_pushnumber(state, reply.value);
      return vm.setField(state, -2, 'double');
    case 'verbatim':
      lua.lua_createtable(state, 0, 2);
      vm.pushBytes(state, reply.bytes);
      vm.setField(state, -2, 'string');
      vm.pushText(state, reply.format);
      vm.setField(state, -2, 'format');
      return vm.setField(state, -2, 'verbatim_string');
  }
}

const TRUE: Reply = { kind: 'boolean', value: true };

function pushMembers(host: LuaHost, state: LuaState, entries: Entries): void {
  const { lua } = host.vm;
  lua.lua_checkstack(state, 5);
  lua.lua_createtable(state, 0, entries.length);
  for (const [key, value] of entries) {
    pushReply(host, state, key);
    pushReply(host, state, value);
    lua.lua_settable(state, -3);
  }
}

function pushItems(host: LuaHost, state: LuaState, items: readonly Reply[]): void {
  const { lua } = host.vm;
  lua.lua_checkstack(state, 4);
  lua.lua_createtable(state, items.length, 0);
  for (let at = 0; at < items.length; at++) {
    pushReply(host, state, items[at]!);
    lua.lua_rawseti(state, -2, at + 1);
  }
}

function pushSingleFieldTable(host: LuaHost, state: LuaState, name: string, text: string): void {
  host.vm.lua.lua_createtable(state, 0, 2);
  host.vm.pushText(state, toByteString(text));
  host.vm.setField(state, -2, name);
}

/**
 * Pushes an error table, as `redis.pcall` returns it. `isAlreadyCounted` marks an error from a command that
 * was executed, which Redis excludes from further error statistics.
 */
export function pushError(host: LuaHost, state: LuaState, text: string, isAlreadyCounted = false): void {
  pushSingleFieldTable(host, state, 'err', text.includes(' ') ? text : `ERR ${text}`);
  if (!isAlreadyCounted) return;
  host.vm.lua.lua_pushboolean(state, 1);
  host.vm.setField(state, -2, 'ignore_error_stats_update');
}

const NON_ASCII = /[\u0080-\uffff]/;

/** Converts a JavaScript string to the VM's representation, which has one character per UTF-8 byte. */
function toByteString(text: string): string {
  return NON_ASCII.test(text) ? Buffer.from(text).toString('latin1') : text;
}

/** The inverse of `toByteString`. */
export function fromByteString(bytes: string): string {
  return Buffer.from(bytes, 'latin1').toString();
}

/** Maximum nesting depth of a reply. A limit is required because a table can contain itself. */
const NESTING_MAX = 128;
const TOO_DEEP = error('ERR reached lua stack limit');

/** Pops the value on top of the stack and converts it to a reply. */
export function popReply(host: LuaHost, state: LuaState, depth = 0): Reply {
  const { vm } = host;
  const { lua } = vm;
  if (depth === 0) host.copiedBytes = 0;
  if (depth === NESTING_MAX || lua.lua_checkstack(state, 4) === 0) {
    lua.lua_settop(state, -2);
    return TOO_DEEP;
  }
  vm.charge(ELEMENT_STEPS);
  const reply = convertValue(host, state, depth);
  lua.lua_settop(state, -2);
  return reply;
}

function convertValue(host: LuaHost, state: LuaState, depth: number): Reply {
  const { vm, protocol } = host;
  const { lua } = vm;
  switch (lua.lua_type(state, -1)) {
    case TYPE.string:
      return { kind: 'bulk', bytes: countCopy(host, vm.bytes(state, -1)!) };
    case TYPE.number:
      return integer(toInteger(lua.lua_tonumber(state, -1)));
    case TYPE.boolean: {
      const value = lua.lua_toboolean(state, -1) === 1;
      if (protocol === 3) return { kind: 'boolean', value };
      return value ? integer(1) : NULL;
    }
    case TYPE.table:
      return convertTaggedTable(host, state, depth) ?? items(host, state, depth);
    default:
      return NULL;
  }
}

function toInteger(value: number): number | bigint {
  const truncated = Math.trunc(value);
  return Number.isSafeInteger(truncated) ? truncated + 0 : toInt64(value);
}

/**
 * Converts a table whose reply type is given by a tag field, such as `err` or `map`. Returns undefined for
 * other tables.
 */
function convertTaggedTable(host: LuaHost, state: LuaState, depth: number): Reply | undefined {
  const { vm } = host;
  const { lua } = vm;
  for (const [name, type] of TAG_FIELDS) {
    vm.pushText(state, name);
    lua.lua_rawget(state, -2);
    if (lua.lua_type(state, -1) === type) {
      const reply = convertTagField(host, state, name, depth);
      if (reply !== undefined) return reply;
    }
    lua.lua_settop(state, -2);
  }
  return undefined;
}

const TAG_FIELDS = [
  ['err', TYPE.string],
  ['ok', TYPE.string],
  ['double', TYPE.number],
  ['big_number', TYPE.string],
  ['verbatim_string', TYPE.table],
  ['map', TYPE.table],
  ['set', TYPE.table],
] as const;

/**
 * Converts the tag field's value, which is on top of the stack. Pops the value if it is valid, and returns
 * undefined otherwise.
 */
function convertTagField(
  host: LuaHost,
  state: LuaState,
  name: (typeof TAG_FIELDS)[number][0],
  depth: number,
): Reply | undefined {
  const { vm } = host;
  const { lua } = vm;
  let reply: Reply;
  if (name === 'map' || name === 'set') return popMembers(host, state, name, depth);
  if (name === 'verbatim_string') {
    const verbatim = convertVerbatim(host, state);
    if (verbatim === undefined) return undefined;
    reply = verbatim;
  } else if (name === 'double') {
    reply = { kind: 'double', value: lua.lua_tonumber(state, -1) };
  } else {
    const text = countCopy(host, vm.text(state, -1)!);
    reply =
      name === 'big_number'
        ? latin1(text)
        : name === 'err'
          ? error(fromByteString(text))
          : simple(fromByteString(text));
  }
  lua.lua_settop(state, -2);
  return reply;
}

function popMembers(host: LuaHost, state: LuaState, name: 'map' | 'set', depth: number): Reply {
  const { lua } = host.vm;
  const entries: (readonly [Reply, Reply])[] = [];
  lua.lua_pushnil(state);
  while (lua.lua_next(state, -2) !== 0) {
    const value = popReply(host, state, depth + 1);
    lua.lua_pushvalue(state, -1);
    entries.push([popReply(host, state, depth + 1), value]);
  }
  lua.lua_settop(state, -2);
  return name === 'map' ? map(entries) : { kind: 'set', items: entries.map(([item]) => item) };
}

function convertVerbatim(host: LuaHost, state: LuaState): Reply | undefined {
  const { vm } = host;
  const field = (name: string): Buffer | undefined => {
    vm.pushText(state, name);
    vm.lua.lua_rawget(state, -2);
    const isText = vm.lua.lua_type(state, -1) === TYPE.string;
    const bytes = isText ? countCopy(host, vm.bytes(state, -1)!) : undefined;
    vm.lua.lua_settop(state, -2);
    return bytes;
  };
  const format = field('format');
  const bytes = field('string');
  if (format === undefined || bytes === undefined) return undefined;
  return { kind: 'verbatim', format: format.toString('latin1'), bytes };
}

/** Converts a table to an array reply, stopping at the first nil. */
function items(host: LuaHost, state: LuaState, depth: number): Reply {
  const { lua } = host.vm;
  const replies: Reply[] = [];
  for (;;) {
    lua.lua_rawgeti(state, -1, replies.length + 1);
    if (lua.lua_type(state, -1) === TYPE.nil) break;
    replies.push(popReply(host, state, depth + 1));
  }
  lua.lua_settop(state, -2);
  return array(replies);
}
