/**
 * Generates a valid call of every command and subcommand, for tests that must hold for all of them. New
 * commands are included automatically. If generic arguments are invalid for a command,
 * `test/node/startup-phase.test.ts` fails until it has an example here.
 */
import type { CommandSpec } from '../../src/commands/core/command-spec.js';
import { commandTable } from '../../src/commands/core/command-table.js';
import type { Reply } from '../../src/resp/reply.js';

/**
 * Calls that get past argument validation, in addition to the generic call. Their keys are in several slots.
 */
const EXAMPLES: Readonly<Record<string, readonly string[]>> = {
  auth: ['AUTH default secret'],
  'bf.insert': ['BF.INSERT a ITEMS x'],
  'bf.reserve': ['BF.RESERVE a 0.01 100'],
  bitop: ['BITOP AND a b c'],
  blmove: ['BLMOVE a b LEFT RIGHT 0.1'],
  blmpop: ['BLMPOP 0.1 2 a b LEFT'],
  blpop: ['BLPOP a b c 0.1'],
  brpoplpush: ['BRPOPLPUSH a b 0.1'],
  bzmpop: ['BZMPOP 0.1 2 a b MIN'],
  bzpopmin: ['BZPOPMIN a b 0.1'],
  'cf.insert': ['CF.INSERT a ITEMS x'],
  'cf.insertnx': ['CF.INSERTNX a ITEMS x'],
  'cf.reserve': ['CF.RESERVE a 100'],
  'client|caching': ['CLIENT CACHING YES'],
  'client|kill': ['CLIENT KILL ID 99999', 'CLIENT KILL TYPE pubsub'],
  'client|list': ['CLIENT LIST ID 1 2', 'CLIENT LIST TYPE normal'],
  'client|no-evict': ['CLIENT NO-EVICT ON'],
  'client|no-touch': ['CLIENT NO-TOUCH ON'],
  'client|pause': ['CLIENT PAUSE 20 WRITE', 'CLIENT PAUSE 20 ALL'],
  'client|reply': ['CLIENT REPLY ON'],
  'client|setinfo': ['CLIENT SETINFO lib-name tests'],
  'client|tracking': ['CLIENT TRACKING ON', 'CLIENT TRACKING ON BCAST PREFIX a', 'CLIENT TRACKING OFF'],
  'client|unblock': ['CLIENT UNBLOCK 99999 ERROR'],
  'cluster|getkeysinslot': ['CLUSTER GETKEYSINSLOT 15495 10'],
  'cluster|slot-stats': ['CLUSTER SLOT-STATS SLOTSRANGE 0 100'],
  'cms.initbyprob': ['CMS.INITBYPROB a 0.01 0.01'],
  'config|get': ['CONFIG GET *'],
  copy: ['COPY a b', 'COPY a b DB 1'],
  debug: ['DEBUG SLEEP 0', 'DEBUG OBJECT a', 'DEBUG STRINGMATCH-LEN 10 a'],
  eval: ["EVAL return(redis.call('get',KEYS[1])) 1 a", "EVAL return(redis.call('get','b')) 1 a"],
  eval_ro: ['EVAL_RO return(1) 0'],
  evalsha: ['EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1 a'],
  evalsha_ro: ['EVALSHA_RO e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1 a'],
  fcall: ['FCALL none 1 a'],
  fcall_ro: ['FCALL_RO none 1 a'],
  'function|restore': ['FUNCTION RESTORE x'],
  hello: ['HELLO 2', 'HELLO 3', 'HELLO 3 SETNAME tests'],
  hexpire: ['HEXPIRE a 10 FIELDS 1 f'],
  hexpireat: ['HEXPIREAT a 10 FIELDS 1 f'],
  hexpiretime: ['HEXPIRETIME a FIELDS 1 f'],
  hgetdel: ['HGETDEL a FIELDS 1 f'],
  hgetex: ['HGETEX a FIELDS 1 f'],
  'hotkeys|start': ['HOTKEYS START METRICS 1 CPU'],
  hpersist: ['HPERSIST a FIELDS 1 f'],
  hpexpire: ['HPEXPIRE a 10 FIELDS 1 f'],
  hpexpireat: ['HPEXPIREAT a 10 FIELDS 1 f'],
  hpexpiretime: ['HPEXPIRETIME a FIELDS 1 f'],
  hpttl: ['HPTTL a FIELDS 1 f'],
  hsetex: ['HSETEX a FIELDS 1 f v'],
  httl: ['HTTL a FIELDS 1 f'],
  info: ['INFO everything', 'INFO keyspace replication'],
  'json.arrappend': ['JSON.ARRAPPEND a $ 1'],
  'json.arrindex': ['JSON.ARRINDEX a $ 1'],
  'json.arrinsert': ['JSON.ARRINSERT a $ 0 1'],
  'json.arrtrim': ['JSON.ARRTRIM a $ 0 1'],
  'json.debug': ['JSON.DEBUG MEMORY a'],
  'json.merge': ['JSON.MERGE a $ 1'],
  'json.mset': ['JSON.MSET a $ 1 b $ 2'],
  'json.numincrby': ['JSON.NUMINCRBY a $ 1'],
  'json.nummultby': ['JSON.NUMMULTBY a $ 2'],
  'json.numpowby': ['JSON.NUMPOWBY a $ 2'],
  'json.set': ['JSON.SET a $ 1'],
  'json.strappend': ['JSON.STRAPPEND a $ "x"'],
  keys: ['KEYS *'],
  linsert: ['LINSERT a BEFORE x y'],
  lmove: ['LMOVE a b LEFT RIGHT'],
  lmpop: ['LMPOP 2 a b LEFT'],
  mget: ['MGET a b c'],
  mset: ['MSET a 1 b 2 c 3'],
  msetnx: ['MSETNX a 1 b 2 c 3'],
  psubscribe: ['PSUBSCRIBE a* b*'],
  publish: ['PUBLISH news x'],
  'pubsub|numsub': ['PUBSUB NUMSUB news'],
  rename: ['RENAME a b'],
  scan: ['SCAN 0 COUNT 10'],
  scanx: ['SCANX string a'],
  pkscanrange: ['PKSCANRANGE string a z'],
  pkrscanrange: ['PKRSCANRANGE string z a'],
  select: ['SELECT 0', 'SELECT 99'],
  sinter: ['SINTER a b c'],
  sort: ['SORT a BY w_* GET # STORE b'],
  subscribe: ['SUBSCRIBE news sports'],
  sunionstore: ['SUNIONSTORE a b c'],
  'talus.range': ['TALUS.RANGE - +'],
  'tdigest.trimmed_mean': ['TDIGEST.TRIMMED_MEAN a 0.1 0.9'],
  wait: ['WAIT 0 10', 'WAIT 2 10'],
  waitaof: ['WAITAOF 0 1 10'],
  watch: ['WATCH a b c'],
  xackdel: ['XACKDEL a g IDS 1 1-1'],
  xnack: ['XNACK a g FAIL IDS 1 1-1'],
  xidmprecord: ['XIDMPRECORD a p m 1-1'],
  xcfgset: ['XCFGSET a IDMP-MAXSIZE 5'],
  xdelex: ['XDELEX a IDS 1 1-1'],
  xread: ['XREAD BLOCK 100 STREAMS a b $ $', 'XREAD STREAMS a 0'],
  xreadgroup: ['XREADGROUP GROUP g c BLOCK 100 STREAMS a >'],
  xtrim: ['XTRIM a MAXLEN 1'],
  zlexcount: ['ZLEXCOUNT a - +'],
  zmpop: ['ZMPOP 2 a b MIN'],
  zrangebylex: ['ZRANGEBYLEX a - +'],
  zremrangebylex: ['ZREMRANGEBYLEX a - +'],
  zrevrangebylex: ['ZREVRANGEBYLEX a + -'],
};

export interface Call {
  readonly spec: CommandSpec;
  readonly argv: readonly string[];
}

/**
 * Returns all calls. A container command is called with each subcommand, and also alone, which is an error.
 */
export function everyCall(): readonly Call[] {
  const specs = commandTable.flatMap((spec) => [spec, ...(spec.subcommands ?? [])]);
  return specs.flatMap((spec) =>
    [plain(spec), ...(EXAMPLES[spec.name] ?? []).map((line) => line.split(' '))].map((argv) => ({
      spec,
      argv,
    })),
  );
}

/** Returns a call with the minimum number of arguments. The argument "1" serves as a key or a number. */
function plain({ name, arity }: CommandSpec): readonly string[] {
  const args = name.split('|');
  return [...args, ...Array.from({ length: Math.max(0, Math.abs(arity) - args.length) }, () => '1')];
}

/** The commands sent before and after a call, which gets its own connection. */
interface SendMode {
  readonly before: readonly string[];
  readonly after: readonly string[];
}

const SEND_MODES = {
  plain: { before: [], after: [] },
  resp3: { before: ['HELLO 3'], after: [] },
  multi: { before: ['MULTI'], after: ['EXEC'] },
} as const satisfies Readonly<Record<string, SendMode>>;
const ALL_SEND_MODES = ['plain', 'resp3', 'multi'] as const;

/** Returns a probe for each call in each mode, except for the commands named in `except`. */
export function allProbes(
  except: readonly string[] = [],
  modes: readonly (keyof typeof SEND_MODES)[] = ALL_SEND_MODES,
): readonly CommandProbe[] {
  const calls = everyCall().filter(({ spec }) => !except.includes(spec.name));
  return modes.flatMap((mode) => calls.map((call) => new CommandProbe(SEND_MODES[mode], call)));
}

/** These are echoed after a call, to detect replies that are missing or out of place. */
const ECHOES = ['first behind it', 'second behind it'];
const PUSH_KINDS = ['message', 'pmessage', 'smessage', 'invalidate'];
const MONITORED = /^\d+\.\d+ \[/;

/** One call with its surrounding commands, sent as a pipeline, and the replies received. */
export class CommandProbe {
  readonly lines: readonly (readonly string[])[];
  isClosed = false;
  private readonly replies: Reply[] = [];

  constructor(
    private readonly mode: SendMode,
    private readonly call: Call,
  ) {
    const args = (line: string): readonly string[] => line.split(' ');
    const echoes = ECHOES.map((text) => ['ECHO', text]);
    this.lines = [...mode.before.map(args), call.argv, ...echoes, ...mode.after.map(args)];
  }

  take(reply: Reply): void {
    if (!isUnsolicited(reply)) this.replies.push(reply);
  }

  /** True if all replies have arrived or the connection is closed. */
  get isComplete(): boolean {
    return this.isClosed || this.replies.length >= this.replyCount;
  }

  /** Describes what is wrong with the replies, or is undefined if they are correct. */
  get problem(): string | undefined {
    const { call, mode, replies, replyCount, isClosed } = this;
    const name = [...mode.before, call.argv.join(' ')].join(', ');
    if (isClosed ? replies.length > replyCount : replies.length !== replyCount)
      return `${name}: ${replies.length} replies instead of ${replyCount}`;
    const firstEcho = mode.before.length + 1 + (mode.after.length === 0 ? this.extraReplies : 0);
    const isShifted = ECHOES.some((text, at) => {
      const reply = replies[firstEcho + at];
      return reply !== undefined && !isEchoReply(reply, text);
    });
    return isShifted ? `${name}: the replies are out of order` : undefined;
  }

  private get replyCount(): number {
    return this.lines.length + this.extraReplies;
  }

  /**
   * SUBSCRIBE and related commands reply once per channel. The first counts as the command's reply, also
   * within EXEC, and the others are extra.
   */
  private get extraReplies(): number {
    const { call, mode, lines, replies } = this;
    const reply = replies[mode.after.length === 0 ? mode.before.length : lines.length - 1];
    const result = mode.after.length > 0 && reply?.kind === 'array' ? reply.items[0] : reply;
    const isDone = result !== undefined && result.kind !== 'error';
    return isDone && call.spec.name.endsWith('subscribe') ? Math.max(0, call.argv.length - 2) : 0;
  }
}

/** Returns true for a Pub/Sub message, an invalidation or MONITOR output. */
function isUnsolicited(reply: Reply): boolean {
  if (reply.kind === 'simple') return MONITORED.test(reply.text);
  const [kind] = reply.kind === 'push' || reply.kind === 'array' ? reply.items : [];
  return kind?.kind === 'bulk' && PUSH_KINDS.includes(kind.bytes.toString());
}

/** ECHO is queued after MULTI, and rejected on a subscribed RESP2 connection. */
function isEchoReply(reply: Reply, text: string): boolean {
  if (reply.kind === 'bulk') return reply.bytes.toString() === text;
  if (reply.kind === 'simple') return reply.text === 'QUEUED';
  return reply.kind === 'error' && reply.text.startsWith("ERR Can't execute 'echo'");
}
