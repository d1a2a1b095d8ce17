/**
 * The fingerprint of a run: every event and every message folded into 64 bits, and the last events kept for a failure's report.
 */
const KEPT_EVENTS = 40;

const kindNumbers = new Map<string, number>();

export class Trace {
  private high = 0x811c9dc5;
  private low = 0x1b873593;
  /** A ring of the last events. They become text only for a report: to format each took longer than many an event. */
  private readonly last = Array.from({ length: KEPT_EVENTS }, () => ({
    atUs: 0,
    kind: '',
    ownerId: 0,
    size: 0,
  }));
  private count = 0;

  event(atUs: number, kind: string, ownerId: number, size: number): void {
    this.fold(atUs);
    this.fold(numberOf(kind));
    this.fold(ownerId);
    this.fold(size);
    const kept = this.last[this.count++ % KEPT_EVENTS]!;
    kept.atUs = atUs;
    kept.kind = kind;
    kept.ownerId = ownerId;
    kept.size = size;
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

  /** Oldest first. */
  lastEvents(): readonly string[] {
    const from = this.count % KEPT_EVENTS;
    return [...this.last.slice(from), ...this.last.slice(0, from)]
      .filter(({ kind }) => kind !== '')
      .map(({ atUs, kind, ownerId, size }) => `${(atUs / 1000).toFixed(3)} ms  #${ownerId} ${kind} ${size}`);
  }
}

/** FNV-1a, kept per kind. */
function numberOf(kind: string): number {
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
