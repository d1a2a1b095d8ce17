/**
 * Conformance cases for JSON documents. Debian's Redis lacks the JSON module, so the expected replies of
 * Redis 8 are recorded here. They follow the module's tests and documentation.
 *
 * - `call => reply`: the reply as JSON, with strings for all text and numbers for integers and doubles.
 * - `call => ! text`: an error that contains this text.
 * - `call`: a setup command, whose reply is ignored.
 * - `3 call => reply`: the same in RESP3.
 *
 * A call is split at spaces. `_` is an empty argument, and `·` is a space within an argument. Each scenario
 * starts with no keys.
 */
export interface DocumentScenario {
  readonly title: string;
  readonly lines: string;
}

const HARBOUR =
  '{"name":"Lund","berths":[{"ship":"Alma","tons":12.5,"crew":["Ida","Per"]},{"ship":"Odd","tons":40,"crew":[]},{"ship":null,"tons":0}],"open":true,"depth":7}';
const NESTED = '{"q":1,"in":{"q":"two","in":{"q":[3,4],"r":null}},"list":[{"q":{"s":5}},6]}';

export const documentScenarios: readonly DocumentScenario[] = [
  {
    title:
      'in RESP3 arithmetic returns an array of numbers for a legacy path too, and JSON.RESP returns doubles',
    lines: `
      json.set k $ {"i":1,"f":0.5,"s":"x"}
      3 json.numincrby k .i 1 => [2]
      3 json.nummultby k .f 3 => [1.5]
      3 json.numpowby k .i 3 => [8]
      3 json.numincrby k .s 1 => [null]
      3 json.numincrby k .none 1 => []
      json.numincrby k .i 1 => "9"
      json.numincrby k .s 1 => ! does not contains a number
      3 json.resp k .f => 1.5
      3 json.resp k => ["{","i",9,"f",1.5,"s","x"]
      json.resp k .f => "1.5"`,
  },
  {
    title: 'values are stored and read',
    lines: `
      json.set k $ {"b":1,"a":[true,null]} => "OK"
      json.get k => "{\\"b\\":1,\\"a\\":[true,null]}"
      json.get k $ => "[{\\"b\\":1,\\"a\\":[true,null]}]"
      json.get k . => "{\\"b\\":1,\\"a\\":[true,null]}"
      json.get none => null
      json.get none $.a => null
      json.set k $ ·{·"x"·:·[·1·,·2·]·}· => "OK"
      json.get k => "{\\"x\\":[1,2]}"
      json.set k $ "alone" => "OK"
      json.get k => "\\"alone\\""
      json.set k $ -17 => "OK"
      json.get k => "-17"
      json.set k $ null => "OK"
      json.get k => "null"
      json.set k $ {} => "OK"
      json.get k $ => "[{}]"
      json.set k $ 2.50 => "OK"
      json.get k => "2.5"
      json.set k $ 1e2 => "OK"
      json.get k => "100.0"
      json.set k $ 1.5E300 => "OK"
      json.get k => "1.5e300"
      json.set k $ 0.00001 => "OK"
      json.get k => "0.00001"
      json.set k $ 12345678901234567 => "OK"
      json.get k => "12345678901234567"
      json.set k $ 18446744073709551615 => "OK"
      json.get k => "18446744073709551615"
      json.set k $ "\\u00e9\\t\\/" => "OK"
      json.get k => "\\"é\\\\t/\\""
      type k => "ReJSON-RL"
      exists k => 1`,
  },
  {
    title: 'invalid JSON is rejected and changes nothing',
    lines: `
      json.set k $ [7] => "OK"
      json.set k $ { => !
      json.set k $ ] => !
      json.set k $ [1,] => !
      json.set k $ [1}2 => !
      json.set k $ {"a"} => !
      json.set k $ {a:1} => !
      json.set k $ 'a' => !
      json.set k $ _ => !
      json.set k $ · => !
      json.set k $ trues => !
      json.set k $ 12x => !
      json.set k $ [1]2 => !
      json.set k $ {"a":1}} => !
      json.set k $ 01 => !
      json.set k $ "\\x" => !
      json.set k $ "open => !
      json.set k => ! wrong number of arguments
      json.set k $ => ! wrong number of arguments
      json.set k $ 1 yy => ! syntax
      json.set k $ 1 nx yy => ! syntax
      json.set k $ 1 _ => ! syntax
      json.set k $ 1 format tt => !
      json.get k => "[7]"`,
  },
  {
    title: 'JSON.SET with NX and XX',
    lines: `
      json.set k $ {} xx => null
      json.set k $ {"a":1} nx => "OK"
      json.set k $ {} nx => null
      json.set k $ {"b":{}} xx => "OK"
      json.set k $.b.c 1 xx => null
      json.set k $.b.c 1 nx => "OK"
      json.set k $.b.c 2 nx => null
      json.set k $.b.c 3 xx => "OK"
      json.set k .d 4 XX => null
      json.set k .d 4 NX => "OK"
      json.get k => "{\\"b\\":{\\"c\\":3},\\"d\\":4}"`,
  },
  {
    title: 'a nested value is set only if its parent exists',
    lines: `
      json.set k $.a 1 => ! must be created at the root
      json.set k . {"a":{"x":1},"l":[1,2,3]} => "OK"
      json.set k $.a.y "new" => "OK"
      json.set k $.none.y 1 => null
      json.set k $.l.y 1 => null
      json.set k $.l[1] "two" => "OK"
      json.set k $.l[-1] [] => "OK"
      json.set k $.l[3] 4 => !
      json.set k $[0] 4 => !
      json.set k $..z 4 => !
      json.set k $.a.* 0 => "OK"
      json.get k => "{\\"a\\":{\\"x\\":0,\\"y\\":0},\\"l\\":[1,\\"two\\",[]]}"
      json.set k $["a·b.c"] 9 => "OK"
      json.get k $["a·b.c"] => "[9]"
      json.set k $.a {"x":{"x":1}} => "OK"
      json.set k $..x 5 => "OK"
      json.get k $.a => "[{\\"x\\":5}]"
      set text v => "OK"
      json.set text $ 1 => ! wrong Redis type
      get text => "v"`,
  },
  {
    title: 'an expiry stays when a document is replaced',
    lines: `
      json.set k $ 1 => "OK"
      expire k 100 => 1
      json.set k $ [2] => "OK"
      ttl k => 100
      json.arrappend k $ 3 => [2]
      ttl k => 100
      persist k => 1`,
  },
  {
    title: 'paths select the expected values',
    lines: `
      json.set h $ ${HARBOUR} => "OK"
      json.get h $.name => "[\\"Lund\\"]"
      json.get h $["name"] => "[\\"Lund\\"]"
      json.get h $['name'] => "[\\"Lund\\"]"
      json.get h .name => "\\"Lund\\""
      json.get h name => "\\"Lund\\""
      json.get h ["name"] => "\\"Lund\\""
      json.get h $.berths[0].ship => "[\\"Alma\\"]"
      json.get h $.berths[-1].tons => "[0]"
      json.get h $.berths[9] => "[]"
      json.get h $.none => "[]"
      json.get h .none => ! does not exist
      json.get h $.berths[*].ship => "[\\"Alma\\",\\"Odd\\",null]"
      json.get h $.berths.*.ship => "[\\"Alma\\",\\"Odd\\",null]"
      json.get h .berths[*].ship => "\\"Alma\\""
      json.get h $..tons => "[12.5,40,0]"
      json.get h ..tons => "12.5"
      json.get h $.berths[0,2].tons => "[12.5,0]"
      json.get h $.berths[2,0].tons => "[0,12.5]"
      json.get h $.berths[0:2].ship => "[\\"Alma\\",\\"Odd\\"]"
      json.get h $.berths[1:].ship => "[\\"Odd\\",null]"
      json.get h $.berths[:1].ship => "[\\"Alma\\"]"
      json.get h $.berths[-2:].ship => "[\\"Odd\\",null]"
      json.get h $.berths[::2].ship => "[\\"Alma\\",null]"
      json.get h $.berths[0:9].tons => "[12.5,40,0]"
      json.get h $["name","depth"] => "[\\"Lund\\",7]"
      json.get h $..crew[0] => "[\\"Ida\\"]"
      json.get h $.berths[0].* => "[\\"Alma\\",12.5,[\\"Ida\\",\\"Per\\"]]"
      json.get h $.depth.* => "[]"
      json.get h $.name[0] => "[]"
      json.get h $.berths[ => !
      json.get h $.berths[x] => !
      json.get h $. => !
      json.get h $...a => !
      json.get h _ => !`,
  },
  {
    title: 'nested matches follow their parents',
    lines: `
      json.set n $ ${NESTED} => "OK"
      json.get n $..q => "[1,\\"two\\",[3,4],{\\"s\\":5}]"
      json.get n $..in.q => "[\\"two\\",[3,4]]"
      json.get n $..[0] => "[3,{\\"q\\":{\\"s\\":5}}]"
      json.get n $..r => "[null]"
      json.get n $.in..* => "[\\"two\\",{\\"q\\":[3,4],\\"r\\":null},[3,4],null,3,4]"
      json.get n $.list..s => "[5]"`,
  },
  {
    title: 'member names that resemble path syntax',
    lines: `
      json.set k $ {} => "OK"
      json.set k $["$"] 1 => "OK"
      json.set k $x 2 => "OK"
      json.set k .$y 3 => "OK"
      json.set k $["a]b"] 4 => "OK"
      json.set k $["\\\\\\\\"] 5 => "OK"
      json.set k $["\\""] 6 => "OK"
      json.set k $.under_score 7 => "OK"
      json.set k $["0"] 8 => "OK"
      json.get k $.$ => "[1]"
      json.get k $x => "2"
      json.get k $.$y => "[3]"
      json.get k $["a]b"] => "[4]"
      json.get k $["\\\\\\\\"] => "[5]"
      json.get k $["\\""] => "[6]"
      json.get k $.under_score => "[7]"
      json.get k $["0"] => "[8]"
      json.get k $[0] => "[]"
      json.objlen k => 8
      json.set none .-a 1 => ! at the root
      json.set none .9 1 => ! at the root
      json.set k .-a 1 => "OK"
      json.set k .9 1 => "OK"
      json.set k .a·b 1 => !`,
  },
  {
    title: 'filters',
    lines: `
      json.set h $ ${HARBOUR} => "OK"
      json.get h $.berths[?(@.tons>12.5)].ship => "[\\"Odd\\"]"
      json.get h $.berths[?(@.tons>=12.5)].ship => "[\\"Alma\\",\\"Odd\\"]"
      json.get h $.berths[?(@.tons<1)].tons => "[0]"
      json.get h $.berths[?(@.tons<=0)].tons => "[0]"
      json.get h $.berths[?(@.ship=="Odd")].tons => "[40]"
      json.get h $.berths[?(@.ship=='Odd')].tons => "[40]"
      json.get h $.berths[?(@.ship!="Odd")].tons => "[12.5,0]"
      json.get h $.berths[?(@.ship==null)].tons => "[0]"
      json.get h $.berths[?(@.crew)].ship => "[\\"Alma\\",\\"Odd\\"]"
      json.get h $.berths[?(@.tons>1&&@.tons<20)].ship => "[\\"Alma\\"]"
      json.get h $.berths[?(@.tons>30||@.tons<1)].tons => "[40,0]"
      json.get h $.berths[?(@.tons==40||@.tons==0&&@.ship=="x")].tons => "[40]"
      json.get h $.berths[?((@.tons==40||@.tons==0)&&@.ship==null)].tons => "[0]"
      json.get h $.berths[?(@.tons>$.depth)].ship => "[\\"Alma\\",\\"Odd\\"]"
      json.get h $.berths[?(12.5==@.tons)].ship => "[\\"Alma\\"]"
      json.get h $.berths[?(·@.tons·>·20·)].ship => "[\\"Odd\\"]"
      json.get h $.berths[?@.tons>20].ship => "[\\"Odd\\"]"
      json.get h $..crew[?(@=="Per")] => "[\\"Per\\"]"
      json.get h $.berths[?(@.ship=~"^O")].tons => "[40]"
      json.get h $.berths[?(@.ship=~"(?i)^o")].tons => "[40]"
      json.get h $.berths[?(@.ship=~"m")].tons => "[12.5]"
      json.get h $.berths[?(@.ship=~"[")].tons => "[]"
      json.get h $.berths[?(@.tons=~"4")].tons => "[]"
      json.get h $.berths[?(@.ship>5)] => "[]"
      json.get h $.berths[?(@.crew==[])].ship => "[\\"Odd\\"]"
      json.get h $.berths[?(!@.crew)].tons => "[0]"
      json.get h $.berths[?(@.tons>1].ship => !
      json.get h $.berths[?()] => !
      json.set h $.berths[?(@.tons>20)].ship "Even" => "OK"
      json.get h $.berths[1].ship => "[\\"Even\\"]"
      json.set o $ {"m":{"i":3,"j":8},"n":{"i":9}} => "OK"
      json.get o $.m[?(@>5)] => "[8]"
      json.get o $..i => "[3,9]"
      json.get o $[?(@.i>5)] => "[{\\"i\\":9}]"`,
  },
  {
    title: 'several paths at once, and spacing',
    lines: `
      json.set k $ {"a":1,"b":{"a":[2,3]}} => "OK"
      json.get k $..a $.b.none => "{\\"$..a\\":[1,[2,3]],\\"$.b.none\\":[]}"
      json.get k .a .b => "{\\".a\\":1,\\".b\\":{\\"a\\":[2,3]}}"
      json.get k .a $.b.a => "{\\".a\\":[1],\\"$.b.a\\":[[2,3]]}"
      json.get k .a .none => ! does not exist
      json.get k indent · newline / space : .b => "{/·\\"a\\"::[/··2,/··3/·]/}"
      json.get k newline / => "{/\\"a\\":1,/\\"b\\":{/\\"a\\":[/2,/3/]/}/}"
      json.get k space · $.b => "[{\\"a\\":·[2,3]}]"
      json.get k indent - newline / $.a => "[/-1/]"
      json.set e $ {"x":{},"y":[]} => "OK"
      json.get e indent - newline / => "{/-\\"x\\":{},/-\\"y\\":[]/}"
      json.get k indent => !`,
  },
  {
    title: 'several documents',
    lines: `
      json.set {k}1 $ {"a":1,"b":{"a":2}} => "OK"
      json.set {k}2 $ {"a":[3]} => "OK"
      set {k}text v => "OK"
      json.mget {k}1 {k}2 $..a => ["[1,2]","[[3]]"]
      json.mget {k}1 {k}none {k}text {k}2 $.a => ["[1]",null,null,"[[3]]"]
      json.mget {k}1 {k}2 .b.a => ["2",null]
      json.mget {k}1 $.none => ["[]"]
      json.mget {k}1 {k}2 .none => [null,null]
      json.mget {k}1 5path => [null]
      json.mget {k}1 => ! wrong number of arguments
      json.mset {k}1 $.a 5 {k}3 $ [6] => "OK"
      json.mget {k}1 {k}3 $ => ["[{\\"a\\":5,\\"b\\":{\\"a\\":2}}]","[[6]]"]
      json.mset {k}1 $.a 7 {k}2 $.no.way 8 {k}3 $[0] 9 => null
      json.mget {k}1 {k}2 {k}3 $ => ["[{\\"a\\":7,\\"b\\":{\\"a\\":2}}]","[{\\"a\\":[3]}]","[[9]]"]
      json.mset {k}1 $ 0 {k}2 $ => ! wrong number of arguments
      json.mset {k}1 $ 0 {k}2 $....a 0 => !
      json.mset {k}1 $ 0 {k}2 $ { => !
      json.mset {k}1 $ 0 {k}new $.a 0 => ! must be created at the root
      json.mset {k}1 $ 0 {k}text $ 0 => ! wrong Redis type
      json.get {k}1 $.a => "[7]"`,
  },
  {
    title: 'deleting',
    lines: `
      json.set k $ {"a":1,"b":{"a":2,"c":3},"l":[1,2,3,4]} => "OK"
      json.del k $.none => 0
      json.del none => 0
      json.del none $.a => 0
      json.del k $..a => 2
      json.get k => "{\\"b\\":{\\"c\\":3},\\"l\\":[1,2,3,4]}"
      json.del k $.l[0] => 1
      json.del k $.l[-1] => 1
      json.get k $.l => "[[2,3]]"
      json.forget k $.l[*] => 2
      json.get k .l => "[]"
      json.forget k .b => 1
      json.del k .none => 0
      json.del k => 1
      exists k => 0
      json.set k $ {"a":{"a":{"a":1}},"b":[[1],[2,3]]} => "OK"
      json.del k $..a => 1
      json.get k => "{\\"b\\":[[1],[2,3]]}"
      json.del k $..[0] => 2
      json.get k => "{\\"b\\":[[3]]}"
      json.del k $.b => 1
      exists k => 0
      json.set k $ [5,6,7] => "OK"
      json.del k $[2,0,1] => 3
      exists k => 0
      json.set k $ [{"n":1},{"n":2},{"n":3},{"n":4}] => "OK"
      json.del k $[?(@.n>2)] => 2
      json.get k => "[{\\"n\\":1},{\\"n\\":2}]"
      json.del k $ => 1
      set text v => "OK"
      json.del text => ! wrong Redis type
      exists text => 1`,
  },
  {
    title: 'clearing',
    lines: `
      json.set k $ {"o":{"x":1},"l":[1],"n":5,"f":1.5,"s":"s","t":true,"z":null} => "OK"
      json.clear k $.s => 0
      json.clear k $.t => 0
      json.clear k $.z => 0
      json.clear k $.none => 0
      json.clear k $.* => 4
      json.get k => "{\\"o\\":{},\\"l\\":[],\\"n\\":0,\\"f\\":0,\\"s\\":\\"s\\",\\"t\\":true,\\"z\\":null}"
      json.clear k $.* => 0
      json.clear k .none => 0
      json.clear k => 1
      json.get k => "{}"
      json.clear none => ! doesn't exist
      json.clear k $ $.a => !
      set text v => "OK"
      json.clear text => ! wrong Redis type`,
  },
  {
    title: 'merging',
    lines: `
      json.merge k $.a 1 => !
      json.merge k $ {"a":{"b":1},"l":[1,2]} => "OK"
      json.merge k $ {"a":{"c":2}} => "OK"
      json.get k => "{\\"a\\":{\\"b\\":1,\\"c\\":2},\\"l\\":[1,2]}"
      json.merge k $.a {"b":null,"d":{"e":3}} => "OK"
      json.get k $.a => "[{\\"c\\":2,\\"d\\":{\\"e\\":3}}]"
      json.merge k $.l [9] => "OK"
      json.merge k $.a.c {"was":"2"} => "OK"
      json.get k => "{\\"a\\":{\\"c\\":{\\"was\\":\\"2\\"},\\"d\\":{\\"e\\":3}},\\"l\\":[9]}"
      json.merge k $.a.new {"x":1} => "OK"
      json.get k $.a.new => "[{\\"x\\":1}]"
      json.merge k $.no.way {"x":1} => null
      json.merge k $.a null => "OK"
      json.get k => "{\\"l\\":[9]}"
      json.merge k $ {"l":{"m":1}"x"} => !
      json.set k $ {"p":{"q":{"v":1}},"r":{"q":{"v":2}}} => "OK"
      json.merge k $..q {"w":3} => "OK"
      json.get k $..q => "[{\\"v\\":1,\\"w\\":3},{\\"v\\":2,\\"w\\":3}]"
      json.set k $ {"q":{"q":1}} => "OK"
      json.merge k $..q {"w":3} => "OK"
      json.get k => "{\\"q\\":{\\"q\\":{\\"w\\":3},\\"w\\":3}}"
      json.merge k $ => ! wrong number of arguments
      set text v => "OK"
      json.merge text $ {} => ! wrong Redis type`,
  },
  {
    title: 'types, names and lengths',
    lines: `
      json.set k $ {"o":{"x":1,"y":2},"l":[1,2,3],"s":"four","i":5,"n":6.5,"b":false,"z":null} => "OK"
      json.type k => "object"
      json.type k $.* => ["object","array","string","integer","number","boolean","null"]
      json.type k .l => "array"
      json.type k .n => "number"
      json.type k $.none => []
      json.type k .none => null
      json.type none => null
      json.objkeys k => ["o","l","s","i","n","b","z"]
      json.objkeys k $.o => [["x","y"]]
      json.objkeys k $.* => [["x","y"],null,null,null,null,null,null]
      json.objkeys k $.none => []
      json.objkeys k .none => null
      json.objkeys k .l => !
      json.objkeys none => null
      json.objkeys none $ => ! doesn't exist
      json.objlen k => 7
      json.objlen k $.* => [2,null,null,null,null,null,null]
      json.objlen k .o => 2
      json.objlen k .l => ! expected object
      json.objlen k .none => null
      json.objlen none => null
      json.objlen none $ => ! does not exist
      json.arrlen k $.* => [null,3,null,null,null,null,null]
      json.arrlen k .l => 3
      json.arrlen k .s => ! not an array
      json.arrlen k .none => ! does not exist
      json.arrlen k => ! not an array
      json.arrlen none .l => null
      json.arrlen none $.l => ! doesn't exist
      json.strlen k $.* => [null,null,4,null,null,null,null]
      json.strlen k .s => 4
      json.strlen k .i => ! expected string
      json.strlen k .none => ! does not exist
      json.strlen none .s => null
      json.strlen none $.s => ! doesn't exist
      set text v => "OK"
      json.type text => ! wrong Redis type
      json.objkeys text $ => ! wrong Redis type
      json.arrlen text => ! wrong Redis type
      json.strlen text => ! wrong Redis type`,
  },
  {
    title: 'appending to arrays and inserting',
    lines: `
      json.set k $ {"l":["a"],"m":{"l":[]},"s":{"l":5}} => "OK"
      json.arrappend k $.l "b" 3 => [3]
      json.arrappend k $..l null => [4,1,null]
      json.arrappend k .m.l {"x":1} => 2
      json.arrappend k ..l 0 => 3
      json.get k => "{\\"l\\":[\\"a\\",\\"b\\",3,null,0],\\"m\\":{\\"l\\":[null,{\\"x\\":1},0]},\\"s\\":{\\"l\\":5}}"
      json.arrappend k $.none 1 => []
      json.arrappend k .none 1 => ! does not exist
      json.arrappend k .s.l 1 => ! not an array
      json.arrappend k .l x => !
      json.arrappend none .l 1 => ! doesn't exist
      json.arrappend k $.l => ! wrong number of arguments
      json.set i $ [1,2] => "OK"
      json.arrinsert i . 0 0 => 3
      json.arrinsert i . -1 "x" "y" => 5
      json.arrinsert i . 5 "end" => 6
      json.get i => "[0,1,\\"x\\",\\"y\\",2,\\"end\\"]"
      json.arrinsert i . 7 0 => !
      json.arrinsert i . -7 0 => !
      json.arrinsert i . x 0 => !
      json.arrinsert i $ 0 {"q":[]} => [7]
      json.arrinsert i $[1] 0 0 => [null]
      json.arrinsert i $[0].q 0 1 2 => [2]
      json.get i $[0:2] => "[{\\"q\\":[1,2]},0]"
      json.set d $ {"a":[[1,2],[3]]} => "OK"
      json.arrinsert d $..* 0 9 => [3,3,2,null,null,null]
      json.get d => "{\\"a\\":[9,[9,1,2],[9,3]]}"
      set text v => "OK"
      json.arrappend text $ 1 => ! wrong Redis type
      json.arrinsert text $ 0 1 => ! wrong Redis type`,
  },
  {
    title: 'searching arrays',
    lines: `
      json.set k $ {"l":[4,"4",4.0,null,{"x":1},[2],4],"m":"4"} => "OK"
      json.arrindex k .l 4 => 0
      json.arrindex k .l "4" => 1
      json.arrindex k .l 4.0 => 2
      json.arrindex k .l null => 3
      json.arrindex k .l {"x":1} => 4
      json.arrindex k .l [2] => 5
      json.arrindex k .l 4 1 => 6
      json.arrindex k .l 4 -1 => 6
      json.arrindex k .l 4 1 6 => -1
      json.arrindex k .l 4 1 -1 => -1
      json.arrindex k .l 4 1 0 => 6
      json.arrindex k .l 5 => -1
      json.arrindex k $.* 4 => [0,null]
      json.arrindex k $.none 4 => []
      json.arrindex k .none 4 => ! does not exist
      json.arrindex k .m 4 => ! expected array
      json.arrindex none .l 4 => ! does not exist
      json.arrindex none $.l 4 => ! does not exist
      set text v => "OK"
      json.arrindex text $ 1 => ! wrong Redis type`,
  },
  {
    title: 'removing from arrays',
    lines: `
      json.set k $ [10,11,12,13,14,15,16] => "OK"
      json.arrpop k => "16"
      json.arrpop k . => "15"
      json.arrpop k $ => ["14"]
      json.arrpop k $ 0 => ["10"]
      json.arrpop k . -2 => "12"
      json.arrpop k . 50 => "13"
      json.arrpop k . -50 => "11"
      json.arrpop k => null
      json.arrpop k $ => [null]
      json.get k => "[]"
      json.set k $ {"a":[{"x":1},"s"],"b":[],"c":3} => "OK"
      json.arrpop k $.* 0 => ["{\\"x\\":1}",null,null]
      json.arrpop k $.none => []
      json.arrpop k .none => ! does not exist
      json.arrpop k .c => ! not an array
      json.arrpop k => ! not an array
      json.arrpop none => ! doesn't exist
      json.arrpop k format strings $.a => ! not supported on RESP2
      json.arrpop k format other $.a => ! wrong reply format
      json.get k $.a => "[[\\"s\\"]]"
      json.set t $ [0,1,2,3,4,5] => "OK"
      json.arrtrim t . 1 -2 => 4
      json.arrtrim t . 0 99 => 4
      json.arrtrim t $ -2 -1 => [2]
      json.get t => "[3,4]"
      json.arrtrim t . 5 9 => 0
      json.arrtrim t . 0 1 => 0
      json.set t $ {"a":[1,2,3],"b":[4],"c":5} => "OK"
      json.arrtrim t $.* 1 1 => [1,0,null]
      json.get t => "{\\"a\\":[2],\\"b\\":[],\\"c\\":5}"
      json.arrtrim t $.a 1 0 => [0]
      json.arrtrim t .c 0 1 => ! not an array
      json.arrtrim t .none 0 1 => ! not an array
      json.arrtrim none . 0 1 => ! doesn't exist
      json.arrtrim t . 0 => ! wrong number of arguments`,
  },
  {
    title: 'numbers',
    lines: `
      json.set k $ {"i":3,"f":1.5,"s":"3","in":{"i":-4}} => "OK"
      json.numincrby k $.i 4 => "[7]"
      json.numincrby k .i 1 => "8"
      json.numincrby k $..i 2 => "[10,-2]"
      json.numincrby k $.* 1 => "[11,2.5,null,null]"
      json.numincrby k .f 0.5 => "3.0"
      json.numincrby k .i 0.5 => "11.5"
      json.nummultby k .i 2 => "23.0"
      json.nummultby k $.in.i 3 => "[-6]"
      json.nummultby k $.in.i 1.0 => "[-6.0]"
      json.numincrby k $.none 1 => "[]"
      json.numincrby k .none 1 => ! does not contain
      json.numincrby k .s 1 => ! does not contain
      json.numincrby k .i x => !
      json.numincrby k .i "1" => !
      json.numincrby none . 1 => ! doesn't exist
      json.nummultby none $ 1 => ! doesn't exist
      json.set big $ 9223372036854775807 => "OK"
      json.numincrby big . 1 => ! overflow
      json.nummultby big . 2 => ! overflow
      json.get big => "9223372036854775807"
      json.numincrby big . -1 => "9223372036854775806"
      json.set big $ 1e308 => "OK"
      json.nummultby big . 10 => !
      json.get big => "1e308"
      set text v => "OK"
      json.numincrby text $ 1 => ! wrong Redis type`,
  },
  {
    title: 'strings and booleans',
    lines: `
      json.set k $ {"s":"ab","in":{"s":"c"},"o":{"s":1},"t":true} => "OK"
      json.strappend k $.s "cd" => [4]
      json.strappend k $..s "!" => [5,2,null]
      json.strappend k .in.s "" => 2
      json.strappend k .none "x" => ! does not exist
      json.strappend k .o "x" => ! not a string
      json.strappend k $.none "x" => []
      json.strappend k .s x => !
      json.strappend k .s 5 => !
      json.strappend none .s "x" => ! doesn't exist
      json.get k $..s => "[\\"abcd!\\",\\"c!\\",1]"
      json.set lone $ "a" => "OK"
      json.strappend lone "b" => 2
      json.strlen lone => 2
      json.toggle k $.t => [0]
      json.toggle k .t => "true"
      json.toggle k $.* => [null,null,null,0]
      json.toggle k .s => ! not a bool
      json.toggle k .none => ! not a bool
      json.toggle k $.none => []
      json.toggle none $ => ! doesn't exist
      json.get k .t => "false"`,
  },
  {
    title: 'documents as RESP replies',
    lines: `
      json.set k $ {"a":[1,2.5,"s"],"b":{"t":true,"z":null}} => "OK"
      json.resp k => ["{","a",["[",1,"2.5","s"],"b",["{","t","true","z",null]]
      json.resp k $.a => [["[",1,"2.5","s"]]
      json.resp k .b.t => "true"
      json.resp k $.none => []
      json.resp k .none => ! does not exist
      json.resp none => null
      json.debug memory none $ => []
      json.debug memory none . => 0
      json.debug memory k $.none => []
      json.debug memory k .none => ! does not exist
      json.debug other k => !
      json.debug memory => ! wrong number of arguments`,
  },
  {
    title: 'RESP3',
    lines: `
      json.set k $ {"a":{"x":1,"y":[true,null]},"n":2.5,"l":[1,{"z":2}]} => "OK"
      3 json.type k $.n => [["number"]]
      3 json.type k => ["object"]
      3 json.type none $ => [null]
      3 json.numincrby k $.n 1 => [3.5]
      3 json.numincrby k $.* 1 => [null,4.5,null]
      3 json.nummultby k $.a.x 2 => [2]
      3 json.get k $.n => "[4.5]"
      3 json.get k format string $.n => "[4.5]"
      3 json.get k format expand $.a => [[{"x":2,"y":[true,null]}]]
      3 json.get k format expand $.a.x $.none => [[2],[]]
      3 json.get k format expand1 $.a $.n => [["{\\"x\\":2,\\"y\\":[true,null]}"],[4.5]]
      3 json.get k format expand => [[{"a":{"x":2,"y":[true,null]},"n":4.5,"l":[1,{"z":2}]}]]
      3 json.get k format json $.n => ! wrong reply format
      json.get k format expand $.n => ! not supported on RESP2
      3 json.arrpop k format expand $.l => [{"z":2}]
      3 json.arrpop k format strings $.l => ["1"]
      3 json.arrpop k format strings .l => !
      3 json.objkeys k $.a => [["x","y"]]
      3 json.get none format expand $ => null`,
  },
  {
    title: 'generic key commands work on documents',
    lines: `
      json.set k $ {"a":1} => "OK"
      copy k {k}2 => 1
      json.set {k}2 $.a 2 => "OK"
      json.get k => "{\\"a\\":1}"
      rename {k}2 {k}3 => "OK"
      json.get {k}3 .a => "2"
      object encoding k => "raw"
      scan 0 count 100 type rejson-rl => ["0",["{k}3","k"]]
      get k => ! WRONGTYPE
      hgetall k => ! WRONGTYPE
      eval return·redis.call('json.get',KEYS[1],'$.a') 1 k => "[1]"
      set k text => "OK"
      json.get k => ! wrong Redis type
      del k {k}3 => 2`,
  },
];
