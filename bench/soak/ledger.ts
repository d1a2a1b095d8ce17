/**
 * Records what clients were told about a fixed set of numbered keys. A value is computed from its key and
 * version, so only versions are stored. Version 0 means that the key has not been written.
 */
const UNCERTAIN_WRITES_MAX = 100_000;

export class Ledger {
  acknowledgedWrites = 0;
  uncertainWrites = 0;
  private readonly issued: Uint32Array;
  private readonly acknowledged: Uint32Array;
  /** A write without a reply may take effect at any later time, so these versions stay possible. */
  private readonly uncertain = new Map<number, number[]>();

  constructor(readonly keys: number) {
    this.issued = new Uint32Array(keys);
    this.acknowledged = new Uint32Array(keys);
  }

  /** Writes the key's next version. Writes to one key must not overlap. */
  async write(key: number, send: (version: number) => Promise<unknown>): Promise<void> {
    if (this.uncertainWrites >= UNCERTAIN_WRITES_MAX) throw new Error('too many writes have failed');
    const version = ++this.issued[key]!;
    try {
      await send(version);
    } catch (error) {
      // Even a rejection leaves the outcome open, because ioredis resends commands after it reconnects.
      this.uncertainWrites++;
      if (!this.uncertain.has(key)) this.uncertain.set(key, []);
      this.uncertain.get(key)!.push(version);
      throw error;
    }
    this.acknowledged[key] = version;
    this.acknowledgedWrites++;
  }

  /** Returns the versions that a read may see, starting with the last acknowledged one. */
  possibleVersions(key: number): readonly number[] {
    return [this.acknowledged[key]!, ...(this.uncertain.get(key) ?? [])];
  }
}
