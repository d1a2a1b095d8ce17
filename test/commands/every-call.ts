/**
 * Every command of the table, subcommands included, with arguments that its row accepts: what a test sends that is to hold for all of
 * them. A new row is in it by itself; where plain arguments make no sense to it, it needs an example here, and `test/node/every-phase.test.ts` says so.
 */
import type { CommandSpec } from '../../src/commands/core/command-spec.js';
import { commandTable } from '../../src/commands/core/command-table.js';
import type { Reply } from '../../src/resp/reply.js';

/** Beside the plain call: what leads further than an error about the arguments. Keys lie in several slots. */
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
  readonly row: CommandSpec;
  readonly argv: readonly string[];
}

/** Containers are called with their subcommands, and alone, which is a mistake. */
export function everyCall(): readonly Call[] {
  const rows = commandTable.flatMap((row) => [row, ...(row.subcommands ?? [])]);
  return rows.flatMap((row) =>
    [plain(row), ...(EXAMPLES[row.name] ?? []).map((line) => line.split(' '))].map((argv) => ({ row, argv })),
  );
}

/** As many arguments as it needs. A key is as good as a number. */
function plain({ name, arity }: CommandSpec): readonly string[] {
  const words = name.split('|');
  return [...words, ...Array.from({ length: Math.max(0, Math.abs(arity) - words.length) }, () => '1')];
}

/** How a call is sent, on a connection of its own. */
interface Manner {
  readonly before: readonly string[];
  readonly after: readonly string[];
}

const MANNERS = {
  plain: { before: [], after: [] },
  resp3: { before: ['HELLO 3'], after: [] },
  multi: { before: ['MULTI'], after: ['EXEC'] },
} as const satisfies Readonly<Record<string, Manner>>;
const ALL_MANNERS = ['plain', 'resp3', 'multi'] as const;

/** Each in each manner; `except`: names of rows. */
export function everyQuestion(
  except: readonly string[] = [],
  manners: readonly (keyof typeof MANNERS)[] = ALL_MANNERS,
): readonly Question[] {
  const calls = everyCall().filter(({ row }) => !except.includes(row.name));
  return manners.flatMap((manner) => calls.map((call) => new Question(MANNERS[manner], call)));
}

/** Sent behind a call, so that each reply can be told from the next. */
const ECHOES = ['first behind it', 'second behind it'];
const UNASKED = ['message', 'pmessage', 'smessage', 'invalidate'];
const MONITORED = /^\d+\.\d+ \[/;

/** A call with what stands before and behind it, all sent at once, as by a client with a pipeline; and what came back. */
export class Question {
  readonly lines: readonly (readonly string[])[];
  isClosed = false;
  private readonly replies: Reply[] = [];

  constructor(
    private readonly manner: Manner,
    private readonly call: Call,
  ) {
    const words = (line: string): readonly string[] => line.split(' ');
    const echoes = ECHOES.map((text) => ['ECHO', text]);
    this.lines = [...manner.before.map(words), call.argv, ...echoes, ...manner.after.map(words)];
  }

  take(reply: Reply): void {
    if (!isUnasked(reply)) this.replies.push(reply);
  }

  /** Whether it has all its answers, or will get no more. */
  get isOver(): boolean {
    return this.isClosed || this.replies.length >= this.replyCount;
  }

  /** What is wrong with all that came; undefined: nothing is. */
  get fault(): string | undefined {
    const { call, manner, replies, replyCount, isClosed } = this;
    const name = [...manner.before, call.argv.join(' ')].join(', ');
    if (isClosed ? replies.length > replyCount : replies.length !== replyCount)
      return `${name}: ${replies.length} replies instead of ${replyCount}`;
    const firstEcho = manner.before.length + 1 + (manner.after.length === 0 ? this.moreReplies : 0);
    const isShifted = ECHOES.some((text, at) => {
      const reply = replies[firstEcho + at];
      return reply !== undefined && !repliesEcho(reply, text);
    });
    return isShifted ? `${name}: another request has its reply` : undefined;
  }

  private get replyCount(): number {
    return this.lines.length + this.moreReplies;
  }

  /** SUBSCRIBE and its kin answer for each name: the first stands for the reply, also in that to EXEC, and the others behind it. */
  private get moreReplies(): number {
    const { call, manner, lines, replies } = this;
    const reply = replies[manner.after.length === 0 ? manner.before.length : lines.length - 1];
    const isDone = reply !== undefined && reply.kind !== 'error';
    return isDone && call.row.name.endsWith('subscribe') ? Math.max(0, call.argv.length - 2) : 0;
  }
}

/** A message, or what a client that monitors is shown. */
function isUnasked(reply: Reply): boolean {
  if (reply.kind === 'simple') return MONITORED.test(reply.text);
  const [kind] = reply.kind === 'push' || reply.kind === 'array' ? reply.items : [];
  return kind?.kind === 'bulk' && UNASKED.includes(kind.bytes.toString());
}

/** After MULTI it is queued; while a client listens in RESP2 it is refused. */
function repliesEcho(reply: Reply, text: string): boolean {
  if (reply.kind === 'bulk') return reply.bytes.toString() === text;
  if (reply.kind === 'simple') return reply.text === 'QUEUED';
  return reply.kind === 'error' && reply.text.startsWith("ERR Can't execute 'echo'");
}
