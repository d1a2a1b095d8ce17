/**
 * One unit that only reads, over several slots, without locks and without an entry in any log (docs/units.md).
 *
 * The run reads each slot's keys at a different moment, and then asks each slot whether they are unchanged. If so, all values were current at one
 * moment: after the last read, and before the first check. A read that ran alone, after all others, needs no check: its own time is that moment.
 */
import { error, type Reply } from '../../resp/reply.js';
import type { SeenKeys, Step } from '../../slot/model/internal-commands.js';
import { keyInState, keyOf, parseRecordKey } from '../../slot/model/key-encoding.js';
import type { Lock } from '../../slot/model/lock-table.js';
import { stepGroup } from '../../slot/model/request-body.js';
import { isPageRow } from '../../slot/state/write-set.js';
import type { LocksByGroup } from '../routing/dist-txn.js';
import type { RouteOutcome } from '../routing/route.js';
import { sliced } from './chunk.js';
import { type Ran, UnitCommands } from './command-executor.js';
import { type UnitRunParts, wholeSlots } from './coordinator.js';
import { TooMuchSeen, UnitTables } from './dist-txn-tables.js';
import { SlotsChanged } from './whole-slot-reader.js';

export type ReadRunParts = Pick<
  UnitRunParts,
  'env' | 'machine' | 'home' | 'topology' | 'unit' | 'locks' | 'nowMs' | 'internal' | 'isFollowed' | 'ask'
> & {
  /** The unit has a command, such as a script, that may turn out to write. */
  readonly mayWrite: boolean;
};

/** `changed`: keys changed during the run. `writes`: the unit needs locks, for example because a script changed keys. */
export type ReadOutcome = Ran | 'changed' | 'writes' | Extract<RouteOutcome, { kind: 'refused' }>;

/** Ends the run when a slot refuses a read or reports a change. */
class NotSeen extends Error {
  constructor(readonly outcome: Extract<ReadOutcome, 'changed' | { kind: 'refused' }>) {
    super();
  }
}

/** Keys in one request. */
const KEYS_MAX = 4096;

export class ReadRun {
  private readonly seen = new Map<number, SeenKeys[]>();
  /** Reads started so far, and how many of them are under way. */
  private readings = 0;
  private underWay = 0;
  /** The last read, if it overlapped no other. */
  private last: SeenKeys | undefined;
  private readonly tables: UnitTables;

  constructor(private readonly parts: ReadRunParts) {
    this.tables = new UnitTables(undefined, parts.topology, {
      isLocked: () => true,
      readRows: (groupId, _unit, rows) => this.read(groupId, rows),
    });
  }

  async run(): Promise<ReadOutcome> {
    const { env, machine, home, isFollowed, internal, unit, locks } = this.parts;
    const nowMs = this.parts.nowMs();
    const { featureLevel } = this.parts.topology;
    const host = { env, machine, home, isFollowed, internal, featureLevel, nowMs, seed: env.random.u32() };
    try {
      await this.seeAllDeclared(locks);
      const whole = wholeSlots(undefined, this.parts, async (groupId, step) => {
        const outcome = await this.parts.ask('read', groupId, stepGroup(step));
        if (outcome.kind === 'refused') throw new NotSeen(outcome);
        return outcome.kind === 'done' ? outcome.replies[0]! : error('');
      });
      const ran = await new UnitCommands(this.tables, whole, host).run(unit.commands, locks);
      // A command needs a whole table in one slot. The run with locks reports that error.
      if (!('txns' in ran)) return 'writes';
      if (this.parts.mayWrite && ran.txns.changedKeys.length > 0) return 'writes';
      const [isQuiet] = await Promise.all([whole?.areQuiet(), this.askAgain(whole === undefined)]);
      return isQuiet === false ? 'changed' : ran;
    } catch (thrown) {
      if (thrown instanceof NotSeen) return thrown.outcome;
      if (thrown instanceof SlotsChanged) return 'changed';
      if (thrown instanceof TooMuchSeen) return 'writes';
      throw thrown;
    }
  }

  /** Reads the declared keys. With one remote slot, that one is read last and alone, which saves the round trip of its check. */
  private async seeAllDeclared(locks: LocksByGroup): Promise<void> {
    const { home } = this.parts;
    const atHome = locks.get(home);
    const others = [...locks].filter(([groupId]) => groupId !== home);
    if (others.length === 1 && atHome !== undefined) await this.seeDeclared(home, atHome);
    else if (atHome !== undefined) others.push([home, atHome]);
    await Promise.all(others.map(([groupId, lock]) => this.seeDeclared(groupId, lock)));
  }

  private async seeDeclared(groupId: number, lock: Lock): Promise<void> {
    const keys = [...lock.keys()].map(keyOf);
    const slices = sliced(keys, KEYS_MAX).map(async (slice) => {
      const rows = await this.see(groupId, slice);
      slice.forEach((key, at) => {
        const row = rows[at];
        this.tables.offer(groupId, key, row?.kind === 'bulk' ? row.bytes : undefined);
      });
    });
    await Promise.all(slices);
  }

  private async see(groupId: number, keys: readonly Buffer[]): Promise<readonly Reply[]> {
    const isAlone = this.underWay++ === 0;
    const reading = ++this.readings;
    this.last = undefined;
    const [mark, ...rows] = await this.ask(groupId, { kind: 'readKeys', keys });
    if (mark?.kind !== 'bulk') throw new NotSeen('changed');
    const seen = { mark: mark.bytes.toString('latin1'), keys };
    const known = this.seen.get(groupId) ?? [];
    this.seen.set(groupId, known);
    known.push(seen);
    this.underWay--;
    if (isAlone && reading === this.readings) this.last = seen;
    return rows;
  }

  /** Reads records, or pages of keys whose records were read before. */
  private async read(groupId: number, rows: readonly Buffer[]): Promise<Reply> {
    if (!isPageRow(rows[0]!)) {
      const keys = rows.map((row) => parseRecordKey(keyInState(0, row)).key);
      return { kind: 'array', items: [...(await this.see(groupId, keys))] };
    }
    const seen = this.seen.get(groupId) ?? [];
    return { kind: 'array', items: [...(await this.ask(groupId, { kind: 'compareKeys', seen, rows }))] };
  }

  /** Throws NotSeen if a key has changed since it was read. `butLast`: skip the check of the last read. */
  private async askAgain(butLast: boolean): Promise<void> {
    const asked = [...this.seen].map(async ([groupId, all]) => {
      const seen = butLast ? all.filter((one) => one !== this.last) : all;
      if (seen.length > 0) await this.ask(groupId, { kind: 'compareKeys', seen, rows: [] });
    });
    await Promise.all(asked);
  }

  private async ask(groupId: number, step: Step): Promise<readonly Reply[]> {
    const outcome = await this.parts.ask('read', groupId, stepGroup(step));
    if (outcome.kind === 'refused') throw new NotSeen(outcome);
    const [reply] = outcome.kind === 'done' ? outcome.replies : [];
    if (reply?.kind !== 'array') throw new NotSeen('changed');
    return reply.items;
  }
}
