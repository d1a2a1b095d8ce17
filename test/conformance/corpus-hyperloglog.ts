/**
 * Conformance cases for HyperLogLogs. Stored values are compared only where Redis merges runs into the
 * shortest encoding, as Talus always does.
 */
import { type Sequence, sequence } from './sequence.js';

export const hyperLogLogCorpus: readonly Sequence[] = [
  sequence(
    'HyperLogLogs',
    `pfadd h
     pfadd h
     get h
     pfadd h a b c
     pfadd h a b
     get h
     pfcount h
     pfadd h ""
     pfcount h
     pfcount none
     pfdebug encoding h
     pfdebug decode h
     pfdebug getreg h
     pfdebug encoding h
     pfdebug decode h
     pfdebug todense h
     pfadd i c d e
     pfdebug todense i
     pfdebug foo i
     pfdebug encoding none
     pfselftest
     pfcount h i none
     pfcount h i
     pfmerge m h i
     pfcount m
     pfmerge e
     get e
     expire h 1000
     pfadd h z
     ttl h
     pfmerge h i
     ttl h
     set s v
     set long aaaaaaaaaaaaaaaaaaaaaaaaa
     rpush l x
     pfadd s a
     pfadd long a
     pfadd l a
     pfcount s
     pfdebug encoding s
     pfdebug encoding l
     pfcount h l
     pfcount h long
     pfmerge m s
     pfmerge l h
     pfmerge s h
     set d HYLL
     pfcount d
     append h x
     pfcount h
     command getkeys pfmerge a b c`,
  ),
];
