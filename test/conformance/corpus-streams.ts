/** Conformance cases for streams. All IDs are explicit, because two servers would generate different ones. */
import { type Sequence, sequence } from './sequence.js';

const MANY = Array.from({ length: 250 }, (_, at) => `xadd s ${at + 1} f ${at}`).join('\n');

export const streamsCorpus: readonly Sequence[] = [
  sequence(
    'ids',
    `xadd s 0-0 a 1
     xadd s 0 a 1
     exists s
     xadd s 0-* a 1
     xadd s 0-1 a 1
     xadd s 0-* a 1
     xadd s 5 a 1
     xadd s 5-* a 1
     xadd s 4-* a 1
     xadd s 5-1 a 1
     xadd s 4-9 a 1
     xadd s +7-+3 a 1
     xadd s 007-04 a 1
     xadd s x a 1
     xadd s -5 a 1
     xadd s 5- a 1
     xadd s - a 1
     xadd s + a 1
     xadd s 8-8-8 a 1
     xadd s 8-x a 1
     xadd s "" a 1
     xadd s 18446744073709551616 a 1
     xadd s 8-18446744073709551616 a 1
     xadd s 8-18446744073709551615 a 1
     xadd s 8-* a 1
     xadd s 9-* a 1
     xadd s 18446744073709551615-18446744073709551614 a 1
     xadd s 18446744073709551615-* a 1
     xadd s 18446744073709551615-* a 1
     xadd s * a 1
     xadd s 1 a 1
     xrange s - +
     xlen s
     type s
     object encoding s
     xadd new 1-* a 1
     xadd nothing 1-1 a
     xadd nothing 1-1 a 1 b
     xadd nothing 1-1
     xadd nothing nomkstream 1-1 a 1
     xadd nothing nomkstream nomkstream 0-0 a 1
     xadd nothing nomkstream maxlen 5 1
     exists nothing
     set a 1
     xadd a 1 b c
     xadd a nomkstream 1 b c
     xadd a x b c
     xlen a
     xlen nothing`,
  ),
  sequence(
    'fields and values of entries',
    `xadd s 1 a 1 a 1 b ""
     xadd s 2 "" ""
     xadd s 3 ${'long'.repeat(100)} ${'value'.repeat(1000)}
     xrange s - +
     xrevrange s + -
     copy s t
     rename t u
     xrange u - +
     xadd u 4 x y
     xlen s
     xlen u
     expire u 100
     xadd u 5 x y
     ttl u
     scan 0 type stream count 100
     del s
     xlen s`,
  ),
  sequence(
    'ranges',
    `xadd s 1-1 a 1
     xadd s 1-2 a 2
     xadd s 2-1 a 3
     xadd s 3-0 a 4
     xadd s 3-5 a 5
     xrange s 1 1
     xrange s 1 2
     xrange s (1-1 (3-5
     xrange s (1 (3
     xrange s 2 +
     xrange s 3 1
     xrange s - + count 2
     xrange s - + COUNT 2 count 1
     xrange s - + count 0
     xrange s - + count -5
     xrange s - + count
     xrange s - + count x
     xrange s - + foo 1
     xrange s + -
     xrange s (- +
     xrange s ( +
     xrange s - (0-0
     xrange s (18446744073709551615-18446744073709551615 +
     xrange s x +
     xrange s - x
     xrange s 1-* +
     xrevrange s + - count 2
     xrevrange s 3 1-2
     xrevrange s (3-5 (1-1
     xrevrange s - +
     xrevrange s + - count 0
     xrevrange s - x
     xrange none - +
     xrange none - + count 0
     xrange none x +
     set a 1
     xrange a - +
     xrange a x +`,
  ),
  sequence(
    'removal',
    `xadd s 1 a 1
     xadd s 2 a 2
     xadd s 3 a 3
     xadd s 4 a 4
     xdel s 2 2 9
     xdel s 2-0 x
     xdel s 3 x
     xdel none x
     xdel s -
     xrange s - +
     xdel s 1 3 4
     exists s
     xlen s
     xrange s - +
     xadd s 4 a 4
     xadd s 5 a 5
     xdel s 5
     xtrim s maxlen 0
     set a 1
     xdel a 1
     xdel a x
     xsetid s 4
     xsetid s 9
     xadd s 9 a 1
     xadd s 9-* a 1
     xsetid s 9-0
     xsetid s 20 entriesadded 0
     xsetid s 20 entriesadded -1
     xsetid s 20 entriesadded 7 maxdeletedid 21
     xsetid s 20 entriesadded 7 maxdeletedid 19
     xsetid s 18
     xsetid s 20 entriesadded
     xsetid s 20 foo 1
     xsetid s x
     xsetid none 1
     xsetid a 1`,
  ),
  sequence(
    'trimming',
    `${MANY}
     xtrim s maxlen 245
     xtrim s maxlen = 244
     xtrim s minid 8
     xtrim s minid = 8-1
     xtrim s minid 0
     xlen s
     xrange s - + count 1
     xadd s maxlen 10 1000 a 1
     xadd s minid 248 nomkstream 1001 a 1
     xrange s - +
     xtrim s maxlen 0
     xtrim s maxlen 0
     xtrim s maxlen -1
     xtrim s maxlen x
     xtrim s minid x
     xtrim s minid -
     xtrim s maxlen 1 minid 1
     xtrim s maxlen 1 limit 1
     xtrim s maxlen = 1 limit 1
     xtrim s maxlen ~ 1 limit -1
     xtrim s limit 1
     xtrim s limit 0
     xtrim s foo 1
     xtrim s maxlen ~
     xtrim s maxlen = 1 foo
     xtrim none maxlen 1
     xadd s limit 5 2000 a 1
     xadd s maxlen 5 limit 0 2000 a 1
     set a 1
     xtrim a maxlen 1`,
  ),
  sequence(
    'approximate trimming after exact trimming',
    `${MANY}
     xtrim s maxlen 155
     xtrim s maxlen ~ 101
     xtrim s maxlen ~ 100
     xtrim s maxlen 99
     xtrim s maxlen ~ 1
     xlen s`,
  ),
  sequence(
    'approximate trimming',
    `${MANY}
     xtrim s maxlen ~ 151
     xtrim s maxlen ~ 150 limit 99
     xtrim s maxlen ~ 150 limit 100
     xlen s
     xadd s maxlen ~ 60 1000 a 1
     xlen s
     xtrim s minid ~ 200
     xtrim s minid ~ 202
     xlen s
     xtrim s minid ~ 2000
     xlen s
     xadd s minid ~ 2000 1001 a 1
     xtrim s maxlen ~ 0 limit 0
     xlen s`,
  ),
  sequence(
    'reading after an ID',
    `xadd s 1 a 1
     xadd s 2 a 2
     xadd t 1 b 1
     xread streams s 0
     xread streams s t 1 0
     xread streams s t 2 0
     xread streams s t 2 1
     xread count 1 streams s t 0 0
     xread count 0 streams s 0
     xread count -3 streams s 0
     xread count x streams s 0
     xread streams s $
     xread streams none $
     xread streams none 0
     xread streams s 18446744073709551615-18446744073709551615
     xread block 1 streams s 2
     xread block -1 streams s 2
     xread block x streams s 2
     xread block 1 streams s 0
     xread streams s
     xread streams s t 0
     xread foo streams s 0
     xread count 5 s
     xread streams s >
     xread streams s -
     xread streams s x
     xread group g c streams s 0
     xread noack streams s 0
     set a 1
     xread streams a 0
     xread streams s a 0 0
     xread streams a x
     xread STREAMS streams 0`,
  ),
  sequence(
    'groups',
    `xgroup create s g $
     xgroup create s g $ mkstream
     xgroup create s g $
     xgroup create s h 0 mkstream entriesread 5
     xgroup create s i 0 mkstream entriesread -2
     xgroup create s i 0 mkstream entriesread x
     xgroup create s i 0 foo
     xgroup create s i x
     xgroup create s i -
     xgroup create new i x mkstream
     exists new
     exists s
     xlen s
     xinfo groups s
     xinfo stream s
     xinfo stream s full
     xadd s 1 a 1
     xadd s 2 a 2
     xadd s 3 a 3
     xinfo groups s
     xgroup createconsumer s g c
     xgroup createconsumer s g c
     xgroup createconsumer s none c
     xgroup createconsumer none g c
     xgroup delconsumer s g d
     xgroup delconsumer s none d
     xgroup setid s g 2
     xgroup setid s g 2 entriesread 2
     xgroup setid s g x
     xgroup setid s g - mkstream
     xgroup setid s g -
     xgroup setid s g +
     xgroup setid s g $
     xgroup setid s none $
     xgroup setid none g $
     xinfo groups s
     xinfo consumers s g
     xinfo consumers s none
     xinfo consumers none g
     xgroup destroy s g
     xgroup destroy s g
     xgroup destroy none g
     xgroup foo s g
     xgroup create s g
     xgroup
     set a 1
     xgroup create a g $
     xgroup create a g $ mkstream
     xgroup setid a g $
     xgroup destroy a g
     xinfo groups a
     xinfo groups none
     xinfo stream none
     xinfo stream s foo
     xinfo stream s full count
     xinfo stream s full count x
     xinfo stream s full foo 1
     xinfo foo s`,
  ),
  sequence(
    'reading in groups',
    `xadd s 1 a 1
     xadd s 2 a 2
     xadd s 3 a 3
     xadd s 4 a 4
     xgroup create s g 0
     xgroup create s h 2
     xreadgroup group g c count 2 streams s >
     xreadgroup group g c count 2 streams s 0
     xreadgroup group g c streams s 1
     xreadgroup group g d streams s 0
     xreadgroup group g d count 1 streams s >
     xreadgroup group h c noack streams s >
     xreadgroup group h c streams s 0
     xreadgroup group h c streams s >
     xreadgroup group h c block 5 streams s >
     xpending s g
     xpending s g - + 10
     xpending s g - + 10 c
     xpending s g - + 10 none
     xpending s g (1 2 10
     xpending s g 3 1 10
     xpending s g - + 1
     xpending s g - + 0
     xpending s g - + -1
     xpending s g idle 0 - + 10
     xpending s g idle 100000 - + 10
     xpending s g idle 100000 - + 10 c
     xpending s g idle 1 - +
     xpending s g idle 1
     xpending s g - +
     xpending s g - + x
     xpending s g x + 1
     xpending s h
     xpending s none
     xpending none g
     xinfo groups s
     xinfo consumers s g
     xinfo stream s full
     xinfo stream s full count 1
     xinfo stream s full count 0
     xinfo stream s full count -1
     xdel s 2
     xreadgroup group g c streams s 0
     xack s g 1 1 9
     xack s g 1
     xack s none x
     xack none g x
     xack s g x
     xpending s g
     xinfo stream s
     xgroup setid s g 0
     xreadgroup group g d streams s >
     xpending s g - + 10
     xinfo groups s
     xgroup delconsumer s g d
     xpending s g
     xpending s g - + 10
     xgroup destroy s g
     xgroup create s g 0
     xpending s g
     xinfo stream s full`,
  ),
  sequence(
    'arguments of XREADGROUP',
    `xadd s 1 a 1
     xadd t 1 b 1
     xgroup create s g 0
     xgroup create t g 0
     xreadgroup group g c streams s t > >
     xreadgroup group g c streams s t > 0
     xreadgroup group g c streams s s 0 0
     xreadgroup group g c streams s 18446744073709551615-18446744073709551615
     xreadgroup group g c streams s $
     xreadgroup group g c streams s x
     xreadgroup group g c streams s -
     xreadgroup group g c streams s t >
     xreadgroup group g c foo streams s >
     xreadgroup group g c count x streams s >
     xreadgroup noack count 1 streams s t > >
     xreadgroup group none c streams s >
     xreadgroup group g c streams none >
     set a 1
     xreadgroup group g c streams a >
     xpending a g
     xack a g 1
     copy s u
     xpending u g - + 5
     xack u g 1
     xpending s g`,
  ),
  sequence(
    'claiming',
    `xadd s 1 a 1
     xadd s 2 a 2
     xadd s 3 a 3
     xadd s 4 a 4
     xadd s 5 a 5
     xgroup create s g 0
     xreadgroup group g c count 4 streams s >
     xclaim s g d 0 1 2
     xclaim s g d 0 1 9 justid
     xclaim s g d 100000 3
     xclaim s g d 0 5
     xclaim s g d 0 5 force
     xclaim s g d 0 9 force
     xclaim s g d 0 5 force justid
     xclaim s g c 0 1 retrycount 7 idle 5000
     xclaim s g c 1000 1 justid
     xclaim s g c 0 2 time 1000 lastid 4-5
     xclaim s g c 0 2 2
     xclaim s g c 0 1 retrycount -4 time -5
     xclaim s g c -5 1
     xclaim s g c x 1
     xclaim s g c 0 1 foo
     xclaim s g c 0 foo
     xclaim s g c 0 1 idle
     xclaim s g c 0 1 idle x
     xclaim s g c 0 1 time x
     xclaim s g c 0 1 retrycount x
     xclaim s g c 0 1 lastid x
     xclaim s none c 0 1
     xclaim none g c x 1
     xpending s g - + 10
     xinfo groups s
     xdel s 2 3
     xclaim s g c 0 2
     xpending s g
     xautoclaim s g d 0 0 count 1
     xautoclaim s g d 0 1-1 count 1
     xautoclaim s g d 0 4 justid
     xautoclaim s g d 0 (4
     xautoclaim s g d 100000 -
     xautoclaim s g d 100000 - count 1
     xautoclaim s g d 0 + count 2
     xautoclaim s g d 0 0 count 0
     xautoclaim s g d 0 0 count x
     xautoclaim s g d 0 0 foo
     xautoclaim s g d 0 x
     xautoclaim s g d x 0
     xautoclaim s none d 0 0
     xautoclaim none g d 0 0
     xpending s g - + 10
     set a 1
     xclaim a g c 0 1
     xautoclaim a g c 0 1
     xtrim s maxlen 0
     xautoclaim s g d 0 0
     xpending s g`,
  ),
  sequence(
    'read progress of groups',
    `xgroup create s g 0 mkstream
     xadd s 1 a 1
     xadd s 2 a 2
     xadd s 3 a 3
     xadd s 4 a 4
     xadd s 5 a 5
     xgroup create s h 3
     xinfo groups s
     xreadgroup group g c count 1 streams s >
     xinfo groups s
     xdel s 1
     xinfo groups s
     xdel s 3
     xinfo groups s
     xreadgroup group g c count 1 streams s >
     xreadgroup group h c count 1 streams s >
     xinfo groups s
     xreadgroup group g c streams s >
     xinfo groups s
     xgroup setid s g 1 entriesread 1
     xtrim s maxlen 1
     xinfo groups s
     xgroup setid s g 5
     xgroup setid s h 4
     xinfo groups s
     xtrim s maxlen 0
     xinfo groups s
     xsetid s 9 entriesadded 0
     xinfo groups s
     xsetid s 9 entriesadded 9223372036854775807
     xadd s 10 a 1
     xinfo stream s
     xreadgroup group g c streams s >
     xinfo groups s`,
  ),
];
