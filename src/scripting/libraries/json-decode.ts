/**
 * Implements `cjson.decode`. It parses the JSON directly from the VM's memory, so keys are inserted in
 * document order and strings without escapes are never copied out of the VM.
 *
 * Like the encoder, the parser is iterative. The input ends at the first NUL byte, whether that is the
 * string's terminator or part of it.
 */
import type { LuaHost } from '../lua-host.js';
import type { LuaState } from '../vm/lua-vm.js';
import type { JsonSettings } from './json-settings.js';
import { scanNumber } from './numbers.js';
import { OutputBuffer } from './output-buffer.js';

/**
 * A token name, or the description of a lexical error. No grammar rule accepts an error, so the description
 * ends up in the error message.
 */
type Token = string;

const codeOf = (character: string): number => character.charCodeAt(0);

const SINGLE_CHARACTER_TOKENS: Readonly<Record<number, Token>> = {
  0: 'T_END',
  [codeOf('{')]: 'T_OBJ_BEGIN',
  [codeOf('}')]: 'T_OBJ_END',
  [codeOf('[')]: 'T_ARR_BEGIN',
  [codeOf(']')]: 'T_ARR_END',
  [codeOf(',')]: 'T_COMMA',
  [codeOf(':')]: 'T_COLON',
};

/** Decodes the string at index 1 of the Lua stack, and pushes the result. */
export function decodeJson(host: LuaHost, state: LuaState, settings: JsonSettings): void {
  const { vm } = host;
  vm.lua.luaL_checklstring(state, 1, 0);
  const from = vm.textAt(state, 1);
  const length = vm.lengthOf(from);
  if (length >= 2 && (vm.memory[from] === 0 || vm.memory[from + 1] === 0))
    vm.fail(state, 'JSON parser does not support UTF-16 or UTF-32');
  vm.charge(length * 2);
  new Decoder(host, state, settings, from).decode();
}

const unescaped = new OutputBuffer();

class Decoder {
  private at: number;
  /** The address at which the current token starts. */
  private tokenAt: number;
  private number = 0;
  /** The address range of the current string in the VM's memory, if it has no escapes. */
  private textFrom = 0;
  private textTo = 0;
  private hasEscapes = false;
  /** For each open container, the number of items read so far, or -1 for an object. */
  private readonly openContainers: number[] = [];

  constructor(
    private readonly host: LuaHost,
    private readonly state: LuaState,
    private readonly settings: JsonSettings,
    private readonly from: number,
  ) {
    this.at = from;
    this.tokenAt = from;
  }

  decode(): void {
    this.parseValue(this.token());
    while (this.openContainers.length > 0) this.continueContainer();
    this.expect('T_END', 'the end');
  }

  /**
   * Stores the value on top of the stack in the innermost open container, and then parses the next value or
   * the end of the container.
   */
  private continueContainer(): void {
    const { openContainers, state } = this;
    const { lua } = this.host.vm;
    const innermost = openContainers.length - 1;
    const items = openContainers[innermost]!;
    if (items >= 0) {
      lua.lua_rawseti(state, -2, items + 1);
      openContainers[innermost] = items + 1;
    } else {
      lua.lua_rawset(state, -3);
    }
    const token = this.token();
    if (token === (items >= 0 ? 'T_ARR_END' : 'T_OBJ_END')) openContainers.pop();
    else if (token !== 'T_COMMA')
      this.failUnexpected(items >= 0 ? 'comma or array end' : 'comma or object end', token);
    else this.parseValue(items >= 0 ? this.token() : this.parseKey(this.token()));
    // A container that has just ended is now the current value of its parent.
  }

  /** Pushes an object key, and returns the token that follows the colon. */
  private parseKey(token: Token): Token {
    if (token !== 'T_STRING') this.failUnexpected('object key string', token);
    this.pushText();
    this.expect('T_COLON', 'colon');
    return this.token();
  }

  private expect(token: Token, name: string): void {
    const found = this.token();
    if (found !== token) this.failUnexpected(name, found);
  }

  /**
   * Parses until a complete value of the innermost open container is on top of the stack, opening nested
   * containers on the way.
   */
  private parseValue(first: Token): void {
    let token = first;
    for (;;) {
      const { state } = this;
      const { lua } = this.host.vm;
      switch (token) {
        case 'T_STRING':
          return this.pushText();
        case 'T_NUMBER':
          return lua.lua_pushnumber(state, this.number);
        case 'T_BOOLEAN':
          return lua.lua_pushboolean(state, this.number);
        case 'T_NULL':
          return lua.lua_pushlightuserdata(state, 0);
        case 'T_ARR_BEGIN':
        case 'T_OBJ_BEGIN': {
          const isArray = token === 'T_ARR_BEGIN';
          this.beginContainer();
          token = this.token();
          // An empty container is already a complete value.
          if (token === (isArray ? 'T_ARR_END' : 'T_OBJ_END')) return;
          this.openContainers.push(isArray ? 0 : -1);
          if (!isArray) token = this.parseKey(token);
          continue;
        }
        default:
          this.failUnexpected('value', token);
      }
    }
  }

  private beginContainer(): void {
    const { vm } = this.host;
    const depth = this.openContainers.length + 1;
    if (depth > this.settings.decodeDepthMax || vm.lua.lua_checkstack(this.state, 3) === 0) {
      const at = this.at - this.from;
      vm.fail(this.state, `Found too many nested data structures (${depth}) at character ${at}`);
    }
    vm.lua.lua_createtable(this.state, 0, 0);
  }

  private token(): Token {
    const { memory } = this.host.vm;
    let byte = memory[this.at]!;
    while (byte === 0x20 || (byte >= 9 && byte <= 13 && byte !== 11 && byte !== 12))
      byte = memory[++this.at]!;
    this.tokenAt = this.at;
    const single = SINGLE_CHARACTER_TOKENS[byte];
    if (single !== undefined) {
      if (single !== 'T_END') this.at++;
      return single;
    }
    if (byte === QUOTE) return this.scanString();
    const isNumber = byte === 0x2d || (byte >= 0x30 && byte <= 0x39);
    if (isNumber) return this.scanNumber();
    return this.scanKeyword(byte);
  }

  private scanNumber(): Token {
    const { memory } = this.host.vm;
    if (!this.settings.decodesInvalid && !STRICT_NUMBER.test(memory.toString('latin1', this.at, this.at + 4)))
      return 'invalid number';
    const { value: parsed, end } = scanNumber(memory, this.at);
    if (end === this.at) return 'invalid number';
    this.number = parsed;
    this.at = end;
    return 'T_NUMBER';
  }

  private scanKeyword(byte: number): Token {
    const text = this.host.vm.memory.toString('latin1', this.at, this.at + 5);
    for (const [keyword, token, number] of KEYWORDS) {
      if (!text.startsWith(keyword)) continue;
      this.at += keyword.length;
      this.number = number;
      return token;
    }
    const isNonStandardNumber = this.settings.decodesInvalid && (byte === PLUS || /^(inf|nan)/i.test(text));
    return isNonStandardNumber ? this.scanNumber() : 'invalid token';
  }

  private scanString(): Token {
    const { vm } = this.host;
    this.at++;
    this.textFrom = this.at;
    this.hasEscapes = false;
    for (let byte = vm.memory[this.at]!; byte !== QUOTE; byte = vm.memory[this.at]!) {
      const error = byte === BACKSLASH ? this.scanEscape() : undefined;
      if (byte === 0 || error !== undefined) {
        this.tokenAt = this.at;
        return error ?? 'unexpected end of string';
      }
      if (byte !== BACKSLASH) this.at++;
    }
    this.textTo = this.at++;
    if (this.hasEscapes) unescaped.copyFromVm(vm, this.textFrom, this.textTo);
    return 'T_STRING';
  }

  /** Decodes one escape sequence. Returns an error description if it is invalid. */
  private scanEscape(): string | undefined {
    const { vm } = this.host;
    if (!this.hasEscapes) unescaped.reset();
    this.hasEscapes = true;
    unescaped.copyFromVm(vm, this.textFrom, this.at);
    this.textFrom = this.at;
    const letter = vm.memory[this.at + 1]!;
    if (letter === LETTER_U) return this.scanUnicode();
    const byte = ESCAPED[letter];
    if (byte === undefined) return 'invalid escape code';
    unescaped.byte(byte);
    this.at += 2;
    this.textFrom = this.at;
    return undefined;
  }

  /** Decodes a Unicode escape. A code point above 0xffff is written as a surrogate pair of two escapes. */
  private scanUnicode(): string | undefined {
    const high = this.scanHex(this.at);
    const isPair = high >= 0xd800 && high < 0xdc00;
    const low = isPair ? this.scanHex(this.at + 6) : 0;
    const isLoneSurrogate = (high >= 0xdc00 && high < 0xe000) || (isPair && (low < 0xdc00 || low > 0xdfff));
    if (high < 0 || isLoneSurrogate) return 'invalid unicode escape code';
    const codePoint = isPair ? 0x10000 + (high - 0xd800) * 1024 + (low - 0xdc00) : high;
    unescaped.text(Buffer.from(String.fromCodePoint(codePoint)).toString('latin1'));
    this.at += isPair ? 12 : 6;
    this.textFrom = this.at;
    return undefined;
  }

  /** Returns the value of a Unicode escape with four hex digits, or -1 if there is none at this address. */
  private scanHex(at: number): number {
    const text = this.host.vm.memory.toString('latin1', at, at + 6);
    return /^\\u[\da-fA-F]{4}$/.test(text) ? Number.parseInt(text.slice(2), 16) : -1;
  }

  private pushText(): void {
    const { vm } = this.host;
    if (this.hasEscapes) vm.pushBytes(this.state, unescaped.bytes);
    else vm.lua.lua_pushlstring(this.state, this.textFrom, this.textTo - this.textFrom);
  }

  private failUnexpected(expected: string, found: Token): never {
    const at = this.tokenAt - this.from + 1;
    return this.host.vm.fail(this.state, `Expected ${expected} but found ${found} at character ${at}`);
  }
}

const QUOTE = 0x22;
const PLUS = 0x2b;
const BACKSLASH = 0x5c;
const LETTER_U = 0x75;
const KEYWORDS = [
  ['true', 'T_BOOLEAN', 1],
  ['false', 'T_BOOLEAN', 0],
  ['null', 'T_NULL', 0],
] as const;
/** Matches the start of a standard JSON number: no plus sign, leading zero or `0x` prefix. */
const STRICT_NUMBER = /^-?(0(?![\dxX])|[1-9])/;
/** Maps the character after a backslash to the byte that it represents. */
const ESCAPED: Readonly<Record<number, number>> = {
  [QUOTE]: QUOTE,
  [BACKSLASH]: BACKSLASH,
  47: 47,
  98: 8,
  102: 12,
  110: 10,
  114: 13,
  116: 9,
};
