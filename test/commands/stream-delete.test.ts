/** Tests XDELEX and XACKDEL against the manual of Redis 8.2. Debian's Redis does not have them. */
import { test } from 'node:test';
import { scenario } from './harness.js';

/** Sets up two consumer groups. The first has read both entries, and the second only the first entry. */
const READ = `xadd x 1 f v => "1-0"
         xadd x 2 f v => "2-0"
         xgroup create x g 0 => +OK
         xgroup create x h 0 => +OK
         xack x none 1 => :0
         xclaim x g c 0 1 2 force justid => ["1-0", "2-0"]
         xgroup setid x g 2 => +OK
         xclaim x h d 0 1 force justid => ["1-0"]
         xgroup setid x h 1 => +OK`;

test('XACKDEL acknowledges entries, and with ACKED deletes only those that no group needs', () => {
  scenario(`${READ}
         xackdel x g acked ids 2 1 2 => [:2, :2]
         xlen x => :2
         xackdel x h acked ids 2 1 2 => [:1, :-1]
         xlen x => :1
         xackdel x g ids 1 1 => [:-1]
         xackdel x none ids 1 1 => [:-1]
         xackdel none g ids 2 1 2 => [:-1, :-1]`);
  scenario(`${READ}
         xackdel x g ids 3 1 2 2 => [:1, :1, :-1]
         xlen x => :0
         xpending x g => [:0, nil, nil, nil]
         xpending x h => [:1, "1-0", "1-0", [["d", "1"]]]
         xackdel x h keepref ids 1 1 => [:1]`);
  scenario(`${READ}
         xackdel x g delref ids 1 1 => [:1]
         xpending x h => [:0, nil, nil, nil]`);
});

test('XDELEX deletes entries, and keeps or removes their pending references', () => {
  scenario(`${READ}
         xdelex x acked ids 4 1 2 9 0-5 => [:2, :2, :2, :-1]
         xdelex x ids 2 2 2 => [:1, :-1]
         xpending x g => [:2, "1-0", "2-0", [["c", "2"]]]
         xdelex x ids 1 2 delref => [:-1]
         xpending x g => [:1, "1-0", "1-0", [["c", "1"]]]
         xdelex x delref ids 1 1 => [:1]
         xpending x h => [:0, nil, nil, nil]
         xdelex none ids 1 1 => [:-1]`);
});

test('XDELEX and XACKDEL reject invalid options', () => {
  scenario(`xdelex x ids 0 1 => -ERR Number of IDs must be a positive integer
         xdelex x ids a 1 => -ERR Number of IDs must be a positive integer
         xdelex x ids 3 1 2 => -ERR The \`numids\` parameter must match the number of arguments
         xdelex x ids 1 1 2 => -ERR syntax error
         xdelex x acked delref ids 1 1 => -ERR syntax error
         xackdel x g acked keepref ids 1 1 => -ERR syntax error
         xackdel x g ids 1 => -ERR wrong number of arguments for 'xackdel' command`);
});
