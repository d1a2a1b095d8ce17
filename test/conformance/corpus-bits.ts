/** Conformance cases for bit and bitfield commands. */
import { type Sequence, sequence } from './sequence.js';

export const bitsCorpus: readonly Sequence[] = [
  sequence(
    'single bits',
    `setbit k 7 1
     get k
     getbit k 7
     getbit k 6
     getbit k 1000
     getbit none 3
     setbit k 7 1
     setbit k 7 0
     setbit k 100 0
     strlen k
     setbit k 101 1
     get k
     setbit k -1 1
     setbit k x 1
     setbit k 4294967296 1
     setbit k 1 2
     setbit k 1 x
     setbit k 01 1
     getbit k -1
     getbit k 4294967296
     setbit l 1
     rpush l a
     setbit l 1 1
     getbit l 1
     set n 12345
     setbit n 3 1
     get n`,
  ),
  sequence(
    'BITCOUNT and BITPOS',
    `set k foobar
     bitcount k
     bitcount k 0 0
     bitcount k 1 1
     bitcount k 1 1 BYTE
     bitcount k 5 30 BIT
     bitcount k -2 -1
     bitcount k -1 -2
     bitcount k -10 -8
     bitcount k 0 100
     bitcount k 100 200
     bitcount k 3 3 bit
     bitcount k 0 -1 bit
     bitcount k -3 -1 bit
     bitcount k 0
     bitcount k 0 1 foo
     bitcount k x 1
     bitcount k 0 x
     bitcount k 0 1 bit 2
     bitcount none
     bitcount none 0
     bitcount none x y
     rpush l a
     bitcount l
     bitcount l 0
     bitpos k 1
     bitpos k 0
     bitpos k 1 2
     bitpos k 0 2 3
     bitpos k 1 5 20 bit
     bitpos k 0 1 2 bit
     bitpos k 0 3 3 bit
     bitpos k 1 -1
     bitpos k 1 9
     bitpos k 0 9
     bitpos k 1 -1 -2
     bitpos k 2
     bitpos k x
     bitpos k 1 x
     bitpos k 1 0 x
     bitpos k 1 0 x foo
     bitpos k 1 0 1 foo
     bitpos k 1 0 1 bit 3
     bitpos none 1
     bitpos none 0
     bitpos none 1 x
     bitpos l 1
     set e ""
     bitpos e 0
     bitpos e 1
     bitpos e 0 0
     bitcount e
     setbit ones 7 1
     bitop not ones ones
     setbit ones 7 1
     bitpos ones 0
     bitpos ones 0 0
     bitpos ones 0 0 0
     bitpos ones 0 0 -1
     bitpos ones 0 0 7 bit
     bitpos ones 0 3 -1 bit`,
  ),
  sequence(
    'BITOP',
    `mset a abcdefghijklmnop b 0123456789 c x
     bitop and d a b
     get d
     bitop or d a b c
     get d
     bitop XOR d a b c none
     get d
     bitop not d a
     get d
     bitop and d a none
     strlen d
     bitop and d none none
     exists d
     bitop and a a a
     get a
     bitop not d a b
     bitop foo d a
     bitop and d
     rpush l x
     bitop or d a l
     bitop or l a b
     type l
     command getkeys bitop and d a b`,
  ),
  sequence(
    'BITFIELD',
    `bitfield k set i8 0 100 set u8 8 200
     get k
     bitfield k get i8 0 get u8 8 get i4 2 get u63 0 get i64 0
     bitfield k incrby i8 0 100
     bitfield k overflow sat incrby i8 0 100 incrby i8 0 100
     bitfield k overflow fail incrby i8 0 100 get i8 0
     bitfield k overflow sat incrby u8 8 -300 overflow wrap incrby u8 8 -1
     bitfield k set i5 #1 15 get i5 #1 set i5 #1 16 get i5 #1
     bitfield k set u4 3 -1 get u4 3
     bitfield k overflow sat set u4 3 99 get u4 3
     bitfield k overflow sat set u4 3 -1 get u4 3
     bitfield k overflow fail set u4 3 99 get u4 3
     bitfield k overflow sat set i4 3 -99 get i4 3
     bitfield k set i64 5 9223372036854775807 incrby i64 5 1
     bitfield k overflow sat set i64 5 9223372036854775807 incrby i64 5 1
     bitfield k overflow sat incrby i64 5 -9223372036854775808 incrby i64 5 -9223372036854775808
     bitfield k overflow fail set i64 5 9223372036854775807 incrby i64 5 1
     bitfield k set u63 7 9223372036854775807 incrby u63 7 1
     bitfield far overflow fail incrby u1 100 5
     strlen far
     bitfield none get u8 0
     exists none
     bitfield none
     bitfield k get u64 0
     bitfield k get i65 0
     bitfield k get x8 0
     bitfield k get u8 -1
     bitfield k get u8 x
     bitfield k get u8
     bitfield k set u8 0
     bitfield k set u8 0 x
     bitfield k overflow foo
     bitfield k overflow
     bitfield k foo
     rpush l x
     bitfield l get u8 0
     bitfield l set u8 0 1
     bitfield l foo
     bitfield_ro k get u8 0 get i3 7
     bitfield_ro k set u8 0 1
     bitfield_ro k overflow sat get u8 0
     bitfield_ro none get u8 0
     bitfield_ro l get u8 0
     command getkeysandflags bitfield k get u8 0
     command getkeysandflags bitfield k set u8 0 1`,
  ),
];
