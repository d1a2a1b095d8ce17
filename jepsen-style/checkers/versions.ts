/**
 * The input of the strict serializability checker (`serializable.ts`), and its first step: finding out which
 * version of a key each read saw.
 *
 * A key holds a sequence of values, each of which is written to it only once. The last value therefore
 * identifies a version, and the others show which versions preceded it.
 */
import type { TimedEvent } from './dependency-graph.js';

export type Access =
  /** No values mean that the key did not exist. */
  | { readonly kind: 'read'; readonly key: string; readonly values: readonly string[] }
  | { readonly kind: 'set' | 'append'; readonly key: string; readonly value: string }
  | { readonly kind: 'delete'; readonly key: string }
  /** No other operation may write to `key`. Its reads then show what the copy found in `from`. */
  | { readonly kind: 'copy'; readonly key: string; readonly from: string }
  | { readonly kind: 'flush' };

/** A command, transaction or script, which must take effect at one instant. */
export interface Transaction extends TimedEvent {
  /** In the order of execution. */
  readonly accesses: readonly Access[];
  /** The reply promised that the operation had no effect. */
  readonly isRejected?: boolean;
}

export class Violation extends Error {
  override readonly name = 'Violation';
}

export interface Version {
  readonly key: string;
  readonly kind: 'initial' | 'set' | 'append' | 'copy' | 'delete';
  /** The name of the version in messages. */
  readonly name: string;
  /** Undefined for the initial version. */
  readonly writer: Transaction | undefined;
  /** The version that an append extended, if a read has shown it. Null if the append created the key. */
  extended?: Version | null;
  /** What reads have found in a copy. */
  contents?: readonly string[];
}

/** A read of a missing key has no version, because it cannot tell one deletion from another. */
export type Step =
  | { readonly kind: 'read'; readonly key: string; readonly version: Version | null }
  | { readonly kind: 'write'; readonly key: string; readonly version: Version };

interface KeyVersions {
  /** When the first operation on the key started. */
  readonly start: number;
  readonly byValue: Map<string, Version>;
  /** The versions in which the key does not exist, starting with the initial one. */
  readonly absent: Version[];
  copy?: Version;
}

export function exists({ kind }: Version): boolean {
  return kind !== 'initial' && kind !== 'delete';
}

export class Versions {
  /** The operations whose writes some read has seen. They took effect, even if their outcome is unknown. */
  readonly observed = new Set<Transaction>();
  private readonly keys = new Map<string, KeyVersions>();
  private readonly written = new Map<Access, Version[]>();
  private readonly seen = new Map<Access, Version | null>();

  /** The history must be sorted by start. Throws a `Violation` if a read is impossible in any order. */
  constructor(history: readonly Transaction[]) {
    const forEachAccess = (visit: (access: Access, transaction: Transaction) => void): void => {
      for (const transaction of history)
        for (const access of transaction.accesses) visit(access, transaction);
    };
    forEachAccess((access, transaction) => this.addWrite(access, transaction));
    forEachAccess((access, transaction) => {
      if (access.kind === 'flush' && !transaction.isRejected) this.addFlush(access, transaction);
      if (access.kind === 'read') this.seen.set(access, this.observe(access.key, access.values, transaction));
    });
    forEachAccess((access, transaction) => {
      const contents = access.kind === 'copy' && this.written.get(access)![0]!.contents;
      if (contents) this.seen.set(access, this.observe(access.from, contents, transaction));
    });
  }

  absentVersionsOf(key: string): readonly Version[] {
    return this.keys.get(key)!.absent;
  }

  /** Returns an operation's writes and reads, including the reads that its appends and copies imply. */
  stepsOf({ accesses, end }: Transaction): Step[] {
    const steps: Step[] = [];
    for (const access of accesses) {
      const seen = this.seen.get(access);
      // Without a reply or a read of the copy, its source may have been missing.
      if (access.kind === 'copy' && seen === undefined && end === Infinity) continue;
      if (seen !== undefined && access.kind !== 'flush')
        steps.push({ kind: 'read', key: access.kind === 'copy' ? access.from : access.key, version: seen });
      for (const version of this.written.get(access) ?? []) {
        const { key, extended } = version;
        if (extended !== undefined) steps.push({ kind: 'read', key, version: extended });
        steps.push({ kind: 'write', key, version });
      }
    }
    return steps;
  }

  private versionsOf(key: string, { start }: Transaction): KeyVersions {
    return this.keys.getOrInsertComputed(key, () => ({
      start,
      byValue: new Map(),
      absent: [{ key, kind: 'initial', name: 'nothing', writer: undefined }],
    }));
  }

  private addWrite(access: Access, writer: Transaction): void {
    if (access.kind === 'flush') return;
    const versions = this.versionsOf(access.key, writer);
    if (access.kind === 'read') return;
    const name = 'value' in access ? access.value : access.kind === 'copy' ? 'the copy' : 'the deletion';
    const version: Version = { key: access.key, kind: access.kind, name, writer };
    this.written.set(access, [version]);
    if (access.kind === 'copy') {
      versions.copy = version;
      this.versionsOf(access.from, writer);
    } else if (access.kind !== 'delete') versions.byValue.set(name, version);
    else if (!writer.isRejected) versions.absent.push(version);
  }

  /** A flush that had ended before a key was first used makes no difference to it. */
  private addFlush(access: Access, writer: Transaction): void {
    const deletions: Version[] = [];
    for (const [key, { start, absent }] of this.keys) {
      if (start > writer.end) break;
      deletions.push({ key, kind: 'delete', name: 'the flush', writer });
      absent.push(deletions.at(-1)!);
    }
    this.written.set(access, deletions);
  }

  private observe(key: string, values: readonly string[], reader: Transaction): Version | null {
    const { byValue, copy } = this.keys.get(key)!;
    const impossible = (why: string): Violation =>
      new Violation(`${reader.label} saw ${values.join(' ')} in ${key}, but ${why}`);
    let previous: Version | null = null;
    for (const value of values) {
      const version = copy ?? byValue.get(value);
      if (version === undefined) throw impossible(`${value} was never sent`);
      if (version.writer!.isRejected) throw impossible(`${version.writer!.label} was reported as failed`);
      this.observed.add(version.writer!);
      if (version === copy) {
        copy.contents ??= values;
        if (copy.contents.join() !== values.join()) throw impossible(`others saw ${copy.contents.join(' ')}`);
        return copy;
      }
      if (version.kind === 'set' && previous !== null) throw impossible(`${value} replaced the whole key`);
      if (version.extended !== undefined && version.extended !== previous)
        throw impossible(`${value} also follows ${version.extended?.name ?? 'nothing'}`);
      if (version.kind === 'append') version.extended = previous;
      previous = version;
    }
    return previous;
  }
}
