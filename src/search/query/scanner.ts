/** The lexical level of the query language: white space, words, quoted strings, numbers and parameters. */
import { CommandError } from '../../commands/core/command-spec.js';
import { parseNumber, quote } from '../arguments.js';

const WORD_CHARACTER = /[\w\x80-\xff]/;
const NUMBER = /[-+]?(?:inf(?:inity)?\b|(?:\d+(?:\.\d*)?|\.\d+)(?:e[-+]?\d+)?)/iy;

export class Scanner {
  at = 0;

  constructor(
    readonly text: string,
    private readonly params: ReadonlyMap<string, string>,
  ) {}

  /** Skips white space, and returns the next character, or an empty string at the end. */
  peek(): string {
    while (this.at < this.text.length && this.text.charCodeAt(this.at) <= 0x20) this.at++;
    return this.next;
  }

  /** The next character, even if it is white space. */
  get next(): string {
    return this.text.charAt(this.at);
  }

  startsWith(token: string): boolean {
    this.peek();
    return this.text.startsWith(token, this.at);
  }

  accept(token: string): boolean {
    return this.startsWith(token) && this.acceptAdjacent(token);
  }

  /** Like `accept`, but does not skip white space. */
  acceptAdjacent(token: string): boolean {
    if (!this.text.startsWith(token, this.at)) return false;
    this.at += token.length;
    return true;
  }

  expect(token: string): void {
    if (!this.accept(token)) throw this.syntaxError();
  }

  acceptKeyword(keyword: string): boolean {
    this.peek();
    const start = this.at;
    if (this.word().toUpperCase() === keyword) return true;
    this.at = start;
    return false;
  }

  isWordAt(at: number): boolean {
    const character = this.text.charAt(at);
    return WORD_CHARACTER.test(character) || (character === '\\' && at + 1 < this.text.length);
  }

  /** Reads the word at the current position, which may be empty, and removes its escapes. */
  word(): string {
    let word = '';
    while (this.isWordAt(this.at)) {
      if (this.next === '\\') this.at++;
      word += this.text[this.at++];
    }
    return word;
  }

  /** Reads a word, or the value of a parameter. */
  value(): string {
    if (this.peek() === '$') return this.param();
    const word = this.word();
    if (word === '') throw this.syntaxError();
    return word;
  }

  param(): string {
    this.expect('$');
    const name = this.word();
    const value = this.params.get(name);
    if (value === undefined) throw new CommandError(`No such parameter \`${quote(name)}\``);
    return value;
  }

  /** Reads a string in single or double quotes. The result keeps its escapes. */
  quoted(): string {
    const mark = this.peek();
    const start = ++this.at;
    for (; this.next !== mark; this.at += this.next === '\\' ? 2 : 1)
      if (this.at >= this.text.length) throw this.syntaxError();
    return this.text.slice(start, this.at++);
  }

  /** Reads a number or a parameter, either of which may have a sign. */
  number(): number {
    if (this.startsWith('-$') || this.startsWith('+$'))
      return this.text[this.at++] === '-' ? -this.number() : this.number();
    if (this.peek() === '$') return toNumber(this.param());
    NUMBER.lastIndex = this.at;
    const text = NUMBER.exec(this.text)?.[0];
    if (text === undefined) throw this.syntaxError();
    this.at += text.length;
    return toNumber(text);
  }

  syntaxError(): CommandError {
    const near = quote(this.text.slice(Math.min(this.at, Math.max(0, this.text.length - 1))).slice(0, 20));
    return new CommandError(`Syntax error at offset ${Math.min(this.at, this.text.length)} near ${near}`);
  }
}

export function toNumber(text: string): number {
  const value = parseNumber(text);
  if (value === undefined) throw new CommandError(`Invalid numeric value (${quote(text)})`);
  return value;
}

export function removeEscapes(text: string): string {
  return text.replace(/\\(.)/gs, '$1');
}
