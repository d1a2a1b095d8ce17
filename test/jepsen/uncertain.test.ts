/** Tests which unknown outcomes the fault harness considers avoidable. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkUncertain, RECOVERY_MS } from '../../jepsen-style/checkers/uncertain.js';
import { buildHistory, type HistoryEvent, NEMESIS_PROCESS } from '../../jepsen-style/history.js';
import type { CheckResult } from '../../jepsen-style/report.js';

type Events = readonly Omit<HistoryEvent, 'seq'>[];

const UNCERTAIN = 'UNCERTAIN the command may or may not have been executed';
let processes = 0;

/** An operation that succeeds, or has an unknown outcome if `err` is given. */
function operation(node: number, fromMs: number, untilMs: number, err?: string): Events {
  const common = { process: processes++, f: 'pop', key: 'k', value: null, node };
  const outcome = err === undefined ? ({ type: 'ok' } as const) : ({ type: 'info', err } as const);
  return [
    { ...common, type: 'invoke', t: fromMs },
    { ...common, ...outcome, t: untilMs },
  ];
}

function fault(kind: string, node: number, fromMs: number, untilMs: number): Events {
  const common = { process: NEMESIS_PROCESS, key: null, type: 'info' } as const;
  return [
    { ...common, f: 'strike', value: `${kind} node-${node}`, node, t: fromMs },
    { ...common, f: 'healed', value: null, node: 0, t: untilMs },
  ];
}

function check(...parts: readonly Events[]): CheckResult {
  const events = parts.flat().sort((a, b) => a.t - b.t);
  return checkUncertain(buildHistory(events.map((event, seq) => ({ ...event, seq }))));
}

/** Node 1 of three is killed from 1 s to 2 s, and an operation through node 3 survives that. */
const failover = [...fault('kill-leader', 1, 1000, 2000), ...operation(3, 990, 1400)];

test('a transparent failover passes, and the summary counts the judged operations', () => {
  const others = [operation(2, 0, 10), operation(2, 1500, 1510), operation(1, 995, 1001, 'EOF')];
  assert.deepEqual(check(failover, ...others), {
    check: 'uncertain',
    verdict: 'pass',
    summary:
      'judged 3 of 4 operations, 2 during a fault and 1 in flight at its start; 1 unknown outcomes were not judged',
  });
});

test('UNCERTAIN or a closed connection on a surviving node fails', () => {
  for (const error of [UNCERTAIN, 'EOF', 'ECONNRESET']) {
    const { verdict, detail } = check(failover, operation(2, 995, 1300, error));
    assert.equal(verdict, 'fail');
    assert.match(
      detail!,
      /pop k through node 2: .* after 305 ms; sent at -5 ms relative to kill-leader node-1$/,
    );
  }
});

test('UNCERTAIN without any fault fails', () => {
  assert.match(check(operation(1, 0, 10, UNCERTAIN)).detail!, /no fault was active/);
});

test('the target of a fault is not judged until it has recovered', () => {
  const recoveredMs = 2000 + RECOVERY_MS;
  assert.equal(check(failover, operation(1, recoveredMs - 1, 9000, UNCERTAIN)).verdict, 'pass');
  assert.equal(check(failover, operation(1, recoveredMs + 1, 9000, UNCERTAIN)).verdict, 'fail');
});

test('a fault that was never healed lasts until the end of the history', () => {
  const unhealed = failover.filter(({ f }) => f !== 'healed');
  assert.equal(check(unhealed, operation(1, 60_000, 60_010, 'EOF')).verdict, 'pass');
});

test('a fault is not judged while the target of the previous one is recovering', () => {
  const secondFailover = (atMs: number): CheckResult =>
    check(
      failover,
      fault('pause-leader', 2, atMs, atMs + 5000),
      operation(3, atMs - 5, atMs + 500, UNCERTAIN),
    );
  assert.equal(secondFailover(2000 + RECOVERY_MS - 100).verdict, 'pass');
  assert.equal(secondFailover(2000 + RECOVERY_MS + 100).verdict, 'fail');
});

test('faults that leave no majority are not judged', () => {
  assert.equal(
    check(fault('cut-majority', 0, 1000, 2000), operation(3, 995, 6000, UNCERTAIN)).verdict,
    'pass',
  );
  const twoNodes = check(fault('kill-leader', 1, 1000, 2000), operation(2, 995, 6000, UNCERTAIN));
  assert.equal(twoNodes.verdict, 'pass');
});

test('UNCERTAIN after the request timeout is only accepted while all connections are being reset', () => {
  const verdict = (kind: string, untilMs: number): string =>
    check(fault(kind, 1, 1000, 8000), operation(3, 990, 1400), operation(2, 995, untilMs, UNCERTAIN)).verdict;
  assert.equal(verdict('reset-leader', 6000), 'pass');
  assert.equal(verdict('reset-leader', 1500), 'fail');
  assert.equal(verdict('part-leader', 6000), 'fail');
});

test('a client timeout only fails if the server had time to reply', () => {
  assert.equal(check(failover, operation(2, 995, 3995, 'timeout')).verdict, 'pass');
  assert.equal(check(failover, operation(2, 995, 8995, 'timeout')).verdict, 'fail');
});

test('a run is invalid if no operation could be judged during its faults', () => {
  const outside = [operation(3, 0, 10), operation(1, 995, 1001, 'EOF')];
  assert.equal(check(fault('kill-leader', 1, 1000, 2000), ...outside).verdict, 'invalid');
});
