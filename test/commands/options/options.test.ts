/** Every option in the syntax descriptions changes an outcome, unless it is listed here with the reason why not. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { syntaxDescriptions } from '../../../src/commands/syntax/descriptions.js';
import { type Argument, parseSyntax } from '../../../src/commands/syntax/parser.js';
import type { Reply } from '../../../src/resp/reply.js';
import { toArgs } from '../../../src/util/bytes.js';
import { plain } from '../../search/requests.js';
import { withSimCluster } from '../../sim/cluster-with-client.js';
import { FAULT_FREE_SCENARIO } from '../../sim/crash-script.js';
import { encodeCommand } from '../../sim/workload.js';
import { FakeSlot } from '../fake-slot.js';
import { execute, run, show } from '../harness.js';
import { KEY_CASES, KEY_FIXTURE } from './key-cases.js';
import { NODE_CASES, SEARCH_CASES, SEARCH_FIXTURE } from './node-cases.js';
import { commandsOf, parseCases } from './notation.js';

const WITHOUT_CASE: readonly (readonly [commands: string, options: string, reason: string])[] = [
  [
    'flushall flushdb function|flush script|flush',
    'ASYNC SYNC',
    'The data is gone when the command returns.',
  ],
  [
    'cluster|slot-stats',
    'SLOTSRANGE ORDERBY LIMIT ASC DESC',
    'They need the cluster port; see test/node/command-costs.test.ts.',
  ],
  ['bgsave', 'SCHEDULE', 'No other background job can delay a checkpoint.'],
  ['memory|usage', 'SAMPLES', 'It tunes an estimate.'],
  ['restore restore-asking', 'IDLETIME FREQ', 'They are hints for eviction, which is approximate.'],
  ['client|no-touch', 'ON OFF', 'It is a hint for eviction, which is approximate.'],
  ['client|no-evict', 'ON OFF', 'Clients are never evicted.'],
  ['module|loadex', 'CONFIG ARGS', 'The command is rejected.'],
  ['psync', 'FAILOVER', 'The command is rejected.'],
  ['ft.create', 'MAXTEXTFIELDS NOFIELDS', 'They trade memory for features, which Talus always keeps.'],
  ['ft.del', 'DD', 'As in Redis, the key is always deleted.'],
  ['ft.create ft.alter', 'WITHSUFFIXTRIE', 'It only affects speed.'],
  ['ft.search ft.aggregate', 'WITHCOUNT WITHOUTCOUNT', 'The total is always exact.'],
  ['ft.search ft.aggregate', 'TIMEOUT', 'It is honored, but computing takes no simulated time.'],
];

const LIBRARY = "#!lua name=lib\nredis.register_function('f', function() return 1 end)";
const STEP_MS = 50;

/** Returns the keywords that a client may omit or replace. */
function optionsOf(args: readonly Argument[], isChoice = false): readonly string[] {
  return args.flatMap(({ token, isOptional = isChoice, type, children = [] }) => [
    ...(token !== undefined && isOptional ? [token] : []),
    ...optionsOf(children, isOptional || type === 'oneof'),
  ]);
}

async function assertOutcomesDiffer(
  cases: string,
  outcomeOf: (line: string) => string | Promise<string>,
): Promise<void> {
  const problems: string[] = [];
  for (const { lines } of parseCases(cases)) {
    const seen = new Map<string, string>();
    for (const line of lines) {
      const outcome = await outcomeOf(line);
      if (seen.has(outcome)) problems.push(`"${line}" acts like "${seen.get(outcome)}"`);
      seen.set(outcome, line);
    }
    if (!seen.has(await outcomeOf(lines[0]!))) problems.push(`"${lines[0]}" is not repeatable`);
  }
  assert.deepEqual(problems, []);
}

function outcomeInSlot(line: string): string {
  const slot = new FakeSlot(1000);
  const values = new Map<string, string | Buffer>([['LIBRARY', LIBRARY]]);
  const replies = commandsOf(`${KEY_FIXTURE} ; ${line}`).map(({ argv, mayFail }) => {
    const reply = execute(slot, toArgs(...argv.map((arg) => values.get(arg) ?? arg)));
    assert.ok(mayFail || reply.kind !== 'error', `${argv.join(' ')}: ${show(reply)}`);
    if (reply.kind === 'bulk' && /dump|digest/.test(argv.join())) values.set('REPLY', reply.bytes);
    return reply.kind === 'either' ? inspect(reply, { depth: null }) : show(reply);
  });
  const keys = slot.contents().map(([key]) => [key, run(slot, `dump ${key}`), run(slot, `pttl ${key}`)]);
  return JSON.stringify([replies, keys.sort()]);
}

async function outcomeOnNode(line: string): Promise<string> {
  const { node } = FAULT_FREE_SCENARIO;
  const scenario = {
    machines: 1,
    replicas: 1,
    slots: 1,
    node: { ...node, binlog: { ...node.binlog, segmentBytes: 1 << 20 } },
  };
  const replies: Reply[] = [];
  await withSimCluster({ ...scenario, by: 'range' }, async (sim) => {
    const connect = () => sim.connect(1, { reply: (reply) => void replies.push(reply), closed: () => {} })!;
    const [own, other] = [connect(), connect()];
    for (const { argv, mayFail } of commandsOf(line)) {
      const before = replies.length;
      const args = argv.map((arg) =>
        arg === 'CURSOR' ? String((plain(replies.at(-1)!) as unknown[])[1]) : arg,
      );
      if (args[0] === 'other') other.send(encodeCommand(args.slice(1)));
      else if (args[0] !== 'sleep') own.send(encodeCommand(args));
      await sim.scheduler.runUntil(
        sim.scheduler.nowUs + 1000 * (args[0] === 'sleep' ? Number(args[1]) : STEP_MS),
      );
      for (const reply of replies.slice(before))
        assert.ok(mayFail || reply.kind !== 'error', `${argv.join(' ')}: ${show(reply)}`);
    }
  });
  return replies.map(show).join('\n');
}

test('every option has a case or a reason to have none', () => {
  const descriptions = syntaxDescriptions();
  const cases = [KEY_CASES, NODE_CASES, SEARCH_CASES].flatMap(parseCases);
  const covered = new Set(
    cases.flatMap(({ command: [name, subcommand], options }) =>
      options.map((option) => `${descriptions.has(name!) ? name : `${name}|${subcommand}`} ${option}`),
    ),
  );
  const all = [...descriptions].flatMap(([name, syntax]) =>
    optionsOf(parseSyntax(syntax, 1)).map((option) => `${name} ${option}`),
  );
  const exempt = WITHOUT_CASE.flatMap(([names, options]) =>
    names.split(' ').flatMap((name) => options.split(' ').map((option) => `${name} ${option}`)),
  );
  assert.deepEqual([...new Set(all)].filter((option) => !covered.has(option)).sort(), exempt.sort());
});

test('the options of commands with keys take effect', () => assertOutcomesDiffer(KEY_CASES, outcomeInSlot));

test('the options of local and blocking commands take effect', () =>
  assertOutcomesDiffer(NODE_CASES, outcomeOnNode));

test('the options of search commands take effect or are rejected', () =>
  assertOutcomesDiffer(SEARCH_CASES, (line) => outcomeOnNode(`${SEARCH_FIXTURE} ; ${line}`)));
