/** Tests commands of Redis 8 and Valkey 9 against their manuals. Debian's Redis does not have them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FIRST_LEVEL, PROBABILISTIC_TYPES_LEVEL } from '../../src/cluster/features.js';
import { lookupCommand } from '../../src/commands/core/command-table.js';
import { checkFeatureLevel } from '../../src/commands/core/feature-levels.js';
import { xxh3 } from '../../src/util/hashes.js';
import { scenario as scenarioAt, splitArgs } from './harness.js';

const NOW_MS = 1_700_000_000_000;

const scenario = (text: string): void => scenarioAt(text, NOW_MS);

test('SET IFEQ and IFNE compare the current value, and a missing key equals no value', () => {
  scenario(`set k a ifeq b => nil
         get k => nil
         set k a ifne b => +OK
         set k b ifeq x => nil
         set k b ifeq a => +OK
         set k c ifne b => nil
         set k c ifne b get => "b"
         set k c ifeq b get ex 100 => "b"
         ttl k => :100
         set k d ifeq c keepttl => +OK
         ttl k => :100
         set k e nx ifeq d => -ERR syntax error
         set k e ifeq d xx => -ERR syntax error
         set k e ifeq d ifne c => -ERR syntax error
         set k e ifeq => -ERR syntax error
         sadd s m => :1
         set s v ifeq m => -WRONGTYPE Operation against a key holding the wrong kind of value
         type s => +set`);
});

test('DIGEST returns the XXH3 hash, which SET IFDEQ and IFDNE compare', () => {
  const value =
    'v8lf0c11xh8ymlqztfd3eeq16kfn4sspw7fqmnuuq3k3t75em5wdizgcdw7uc26nnf961u2jkfzkjytls2kwlj7626sd';
  scenario(`set k ${value} => +OK
         digest k => "00006c38adf31777"
         digest none => nil
         set k new ifdeq 00006C38ADF31777 => +OK
         set k newer ifdeq 00006c38adf31777 => nil
         set k newer ifdne 00006c38adf31777 => +OK
         set k x ifdeq 6c38adf31777 => -ERR digest must be exactly 16 hexadecimal characters
         sadd s m => :1
         digest s => -WRONGTYPE Operation against a key holding the wrong kind of value`);
});

test('XXH3 matches xxhsum -H3 at every length boundary of the algorithm', () => {
  const known: readonly (readonly [length: number, digest: string])[] = [
    [0, '2d06800538d394c2'],
    [3, 'b2b06c45ef888ef4'],
    [8, '65d8b6bd6573b7b0'],
    [16, '49d5450d8a85f113'],
    [17, '8d676ab55fd41af7'],
    [128, '50abcbca6bb1912f'],
    [129, '94874e014aad8e2d'],
    [240, '7e145804a9f93009'],
    [241, '31c2d8792b29abb5'],
    [1024, 'ab2e2c36eaabb795'],
    [1025, '0762098494b13452'],
    [100_000, 'ace5cd445c11e632'],
  ];
  for (const [length, digest] of known) {
    const bytes = Buffer.alloc(length);
    for (let at = 0; at < length; at++) bytes[at] = at * 31 + (at >> 8) * 17 + length;
    assert.equal(xxh3(bytes).toString(16).padStart(16, '0'), digest, `${length} bytes`);
  }
});

test('DELIFEQ and DELEX delete a key only if the condition holds', () => {
  scenario(`set lock mine => +OK
         delifeq lock theirs => :0
         delifeq lock mine => :1
         delifeq lock mine => :0
         set lock mine => +OK
         delex lock ifeq theirs => :0
         delex lock ifne mine => :0
         delex lock ifne theirs => :1
         delex lock ifne theirs => :0
         sadd s m => :1
         delifeq s m => -WRONGTYPE Operation against a key holding the wrong kind of value
         delex s ifeq m => -WRONGTYPE Operation against a key holding the wrong kind of value
         delex s ifeq => -ERR wrong number of arguments for 'delex' command
         delex s foo m => -ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE
         delex s => :1
         delex s => :0`);
});

test('HGETDEL deletes fields, and deletes the key with the last field', () => {
  scenario(`hset h a 1 b 2 c 3 => :3
         hgetdel h fields 3 a none a => ["1", nil, nil]
         hgetdel h fields 2 a => -ERR The \`numfields\` parameter must match the number of arguments
         hgetdel h fields 0 a => -ERR Number of fields must be a positive integer
         hgetdel h field 1 a => -ERR Mandatory argument FIELDS is missing or not at the right position
         hlen h => :2
         hgetdel h fields 2 b c => ["2", "3"]
         exists h => :0
         hgetdel h fields 1 a => [nil]`);
});

test('MSETEX sets all or none, with one expiration', () => {
  scenario(`msetex 2 a 1 b 2 ex 100 => :1
         mget a b => ["1", "2"]
         ttl b => :100
         msetex 2 b 3 c 4 nx => :0
         msetex 2 b 3 c 4 xx => :0
         msetex 2 a 3 b 4 xx keepttl => :1
         ttl a => :100
         msetex 1 a 5 => :1
         ttl a => :-1
         msetex 1 ex ex ex 7 => :1
         ttl ex => :7
         msetex 0 a 1 => -ERR invalid numkeys value
         msetex x a 1 => -ERR invalid numkeys value
         msetex 2 a 1 b => -ERR wrong number of key-value pairs
         msetex 1 a 1 get => -ERR syntax error
         msetex 1 a 1 ifeq 1 => -ERR syntax error
         msetex 1 a 1 nx xx => -ERR syntax error
         msetex 1 a 1 ex 0 => -ERR invalid expire time in 'msetex' command`);
});

test('INCREX increments within its bounds', () => {
  scenario(`increx n => [:1, :1]
         increx n byint 10 ubound 5 => [:1, :0]
         increx n byint 10 ubound 5 saturate => [:5, :4]
         increx n byint -10 lbound 0 saturate => [:0, :-5]
         increx new ubound 0 => [:0, :0]
         exists new => :0
         set big 9223372036854775807 => +OK
         increx big => [:9223372036854775807, :0]
         increx big byint 5 saturate => [:9223372036854775807, :0]
         increx big byint x => -ERR value is not an integer or out of range
         increx big lbound 5 ubound 4 => -ERR LBOUND can't be greater than UBOUND
         increx f byfloat 0.5 => [0.5, 0.5]
         increx f byfloat 2 ubound 1.25 saturate => [1.25, 0.75]
         increx f byfloat 2 ubound 1.25 => [1.25, 0]
         get f => "1.25"
         increx f => -ERR value is not an integer or out of range
         increx f byint 1 byfloat 1 => -ERR syntax error
         increx n nx => nil
         increx none xx => nil
         sadd s m => :1
         increx s => -WRONGTYPE Operation against a key holding the wrong kind of value`);
});

test('INCREX ENX sets the expiry only if the key has none', () => {
  scenario(`increx hits ex 60 enx => [:1, :1]
         ttl hits => :60
         increx hits ex 90 enx => [:2, :1]
         ttl hits => :60
         increx hits ubound 2 ex 90 => [:2, :0]
         ttl hits => :60
         increx hits ex 90 => [:3, :1]
         ttl hits => :90
         increx hits => [:4, :1]
         ttl hits => :90
         increx hits persist => [:5, :1]
         ttl hits => :-1
         increx hits enx => -ERR ENX flag requires an expiration
         increx hits persist ex 5 => -ERR syntax error
         increx hits persist enx => -ERR syntax error
         increx hits ex 0 => -ERR invalid expire time in 'increx' command`);
});

test('newer commands and options are rejected at the first feature level, and older ones are not', () => {
  const isRejected = (line: string): boolean => {
    const argv = splitArgs(line);
    return checkFeatureLevel(lookupCommand(argv)!, argv, FIRST_LEVEL) !== undefined;
  };
  for (const line of ['set k v', 'set k v nx ex 5', 'get k', 'zadd z 1 a'])
    assert.equal(isRejected(line), false, line);
  for (const line of ['set k v ifeq a', 'delifeq k v', 'sinter a b', 'setbit k 1 1', 'geoadd g 1 2 a'])
    assert.equal(isRejected(line), true, line);
});

test('filter and sketch commands are rejected below their feature level', () => {
  for (const line of ['bf.add k x', 'cf.add k x', 'cms.query k x', 'topk.add k x', 'tdigest.add k 1']) {
    const argv = splitArgs(line);
    assert.ok(
      checkFeatureLevel(lookupCommand(argv)!, argv, PROBABILISTIC_TYPES_LEVEL - 1) !== undefined,
      line,
    );
    assert.equal(checkFeatureLevel(lookupCommand(argv)!, argv, PROBABILISTIC_TYPES_LEVEL), undefined, line);
  }
});
