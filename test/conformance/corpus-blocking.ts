/**
 * Conformance cases for blocking commands that return immediately, because data is available or their timeout
 * expires at once.
 */
import { type Sequence, sequence } from './sequence.js';

const MISTAKES = ['x', '-1', '-0.1', 'nan', '""'];

export const blockingCorpus: readonly Sequence[] = [
  sequence(
    'BLPOP and BRPOP',
    `rpush l a b c
     blpop none l 0
     brpop l none 1.5
     blpop l l 0
     blpop l 0.001
     brpop none l 0.01
     set str v
     blpop none str 0
     rpush l a
     blpop str l 0
     blpop l str 0
     blpop l
     blpop 0
     ${MISTAKES.map((timeout) => `blpop l ${timeout}`).join('\n')}
     command getkeys blpop a b 0
     exists l`,
  ),
  sequence(
    'BLMOVE and BRPOPLPUSH',
    `rpush l a b c
     blmove l m left right 0
     brpoplpush l m 0
     brpoplpush m m 1
     lrange m 0 -1
     blmove none m left right 0.001
     brpoplpush none m 0.001
     set str v
     blmove m str left right 0
     blmove str m left right 0
     blmove none str left left 0.001
     blmove l m up left 0
     blmove l m left up 0
     blmove l m left left x
     brpoplpush l m -1
     lrange m 0 -1
     lrange l 0 -1`,
  ),
  sequence(
    'BLMPOP and BZMPOP',
    `rpush l a b c d
     zadd z 1 a 2 b 3 c 4 d
     blmpop 0 2 none l left
     blmpop 0 1 l RIGHT count 2
     blmpop 1.5 1 l left count 10
     blmpop 0.001 1 l left
     bzmpop 0 2 none z min
     bzmpop 0 1 z MAX count 2
     bzmpop 0 1 z min count 10
     bzmpop 0.001 1 z min
     set str v
     blmpop 0 1 str left
     bzmpop 0 1 str min
     blmpop x 1 l left
     blmpop -1 1 l left
     blmpop 0 0 l left
     blmpop x 0 l left
     blmpop 0 2 l left
     blmpop 0 1 l up
     blmpop 0 1 l left count 0
     bzmpop 0 1 z left
     command getkeys blmpop 0 2 a b left`,
  ),
  sequence(
    'BZPOPMIN and BZPOPMAX',
    `zadd z 1 a 2.5 b 3 c
     bzpopmin none z 0
     bzpopmax z none 0
     bzpopmin z 0
     bzpopmax z 0.001
     rpush l a
     bzpopmin l 0
     bzpopmin z x`,
  ),
];
