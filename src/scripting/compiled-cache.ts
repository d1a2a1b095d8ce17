/** Compiled scripts by their text, as many as fit. The least recently used goes first, and is compiled again when needed. */

const KEPT_BYTES_MAX = 33_554_432;
/** For a shorter text the name is made faster than it is looked up. */
const LONG_BYTES = 1024;

interface Kept {
  readonly image: { readonly bytes: number };
}

export class Compiled<Value extends Kept> {
  /** Sorted by the last use, the latest last. */
  private readonly all = new Map<string, Value>();
  private bytes = 0;
  /** Names of long texts, for as long as the texts are in memory: a slot keeps those of its loaded scripts. */
  private readonly names = new WeakMap<Buffer, string>();

  constructor(private readonly compile: (text: Buffer) => Value) {}

  of(text: Buffer): Value {
    const name = this.nameOf(text);
    const known = this.all.get(name);
    if (known !== undefined) this.all.delete(name);
    const value = known ?? this.compile(text);
    this.all.set(name, value);
    if (known === undefined) this.makeRoom(name.length + value.image.bytes);
    return value;
  }

  private nameOf(text: Buffer): string {
    const known = text.length < LONG_BYTES ? undefined : this.names.get(text);
    const name = known ?? text.toString('latin1');
    if (known === undefined && text.length >= LONG_BYTES) this.names.set(text, name);
    return name;
  }

  private makeRoom(bytes: number): void {
    this.bytes += bytes;
    for (const [oldest, { image }] of this.all) {
      if (this.bytes <= KEPT_BYTES_MAX || this.all.size === 1) return;
      this.all.delete(oldest);
      this.bytes -= oldest.length + image.bytes;
    }
  }
}
