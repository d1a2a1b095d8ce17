/**
 * The trace of a run: a 64-bit hash of every event and message, which detects nondeterminism, and the most
 * recent events for failure reports.
 */
const RECENT_EVENTS = 40;

const kindNumbers = new Map<string, number>();

export class Trace {
  private high = 0x811c9dc5;
  private low = 0x1b873593;
  /**
   * Ring buffer of recent events. They are only formatted for a report, because formatting costs more than
   * many events do.
   */
  private readonly last = Array.from({ length: RECENT_EVENTS }, () => ({
    atUs: 0,
    kind: '',
    ownerId: 0,
    size: 0,
  }));
  private count = 0;

  event(atUs: number, kind: string, ownerId: number, size: number): void {
    this.fold(atUs);
    this.fold(hashKind(kind));
    this.fold(ownerId);
    this.fold(size);
    const entry = this.last[this.count++ % RECENT_EVENTS]!;
    entry.atUs = atUs;
    entry.kind = kind;
    entry.ownerId = ownerId;
    entry.size = size;
  }

  fold(value: number): void {
    const low = value | 0;
    const high = (value / 4294967296) | 0;
    this.high = mix(this.high ^ low);
    this.low = mix((this.low + Math.imul(this.high, 5) + high) | 0);
  }

  get hash(): string {
    return hex(this.high) + hex(this.low);
  }

  /** Returns the recent events, oldest first. */
  lastEvents(): readonly string[] {
    const from = this.count % RECENT_EVENTS;
    return [...this.last.slice(from), ...this.last.slice(0, from)]
      .filter(({ kind }) => kind !== '')
      .map(({ atUs, kind, ownerId, size }) => `${(atUs / 1000).toFixed(3)} ms  #${ownerId} ${kind} ${size}`);
  }
}

/** Returns the FNV-1a hash of an event kind, cached. */
function hashKind(kind: string): number {
  let number = kindNumbers.get(kind);
  if (number === undefined) {
    number = 0x811c9dc5;
    for (let i = 0; i < kind.length; i++) number = Math.imul(number ^ kind.charCodeAt(i), 0x01000193);
    kindNumbers.set(kind, number);
  }
  return number;
}

function mix(value: number): number {
  let z = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  z = Math.imul(z ^ (z >>> 13), 0xc2b2ae35);
  return z ^ (z >>> 16);
}

function hex(value: number): string {
  return (value >>> 0).toString(16).padStart(8, '0');
}
