/**
 * Conformance cases for the JSON features of Redis 8.8 and 8.10: path expressions, reduced-precision floats
 * and powers. corpus-documents.ts describes the format.
 */
import type { DocumentScenario } from './corpus-documents.js';

const SHOP =
  '{"n":6,"half":2.5,"word":"größe","huge":1e308,"max":9223372036854775807,"sizes":[4,1,7],"none":[],"box":{"w":2,"h":3},"wanted":["red","tan"],"goods":[{"id":1,"price":12,"tags":["red"],"name":"cap"},{"id":2,"price":7.5,"tags":["red","blue"],"name":"scarf","sold":false},{"id":3,"price":-3,"tags":[],"name":""}]}';

export const expressionScenarios: readonly DocumentScenario[] = [
  {
    title: 'arithmetic in filters',
    lines: `
      json.set s $ ${SHOP} => "OK"
      json.get s $.goods[?@.price·+·1·==·13].id => "[1]"
      json.get s $.goods[?@.price·-·@.id·*·2·==·3.5].id => "[2]"
      json.get s $.goods[?(@.price·-·@.id)·*·2·==·11].id => "[2]"
      json.get s $.goods[?((@.id·+·1)·>·3·||·(@.id·==·1))].id => "[1,3]"
      json.get s $.goods[?@.price·/·8·==·1.5].id => "[1]"
      json.get s $.goods[?@.id·%·2·==·1].id => "[1,3]"
      json.get s $.goods[?-@.price·>·0].id => "[3]"
      json.get s $.goods[?@.price·/·0·==·0].id => "[]"
      json.get s $.goods[?@.name·*·2·!=·1].id => "[1,2,3]"
      json.get s $.goods[?@.price·>·$.n].id => "[1,2]"
      json.get s $.goods[?!@.id·==·1].id => "[2,3]"
      json.get s $.goods[?!!@.sold].id => "[2]"
      json.get s $.goods[?false].id => "[]"
      json.get s $.goods[?@.sold·<·true].id => "[2]"
      json.get s $.goods[?@.tags[*]·==·"blue"].id => "[2]"
      json.get s $.goods[?@.tags[*]·!=·"blue"].id => "[1,3]"
      json.get s $.goods[?@.tags[*]·=~·"^b"].id => "[2]"
      json.get s $.goods[?@.tags·==·['red',·"blue"]].id => "[2]"
      json.get s $.goods[?$.box·==·{'h':·3,·"w":·2}].id => "[1,2,3]"
      json.get s $.goods[?@.tags·>·[]].id => "[]"
      json.get s $.goods[?(@.id·>·1)·+·1·==·2].id => ! expected`,
  },
  {
    title: 'membership and size tests in filters',
    lines: `
      json.set s $ ${SHOP} => "OK"
      json.get s $.goods[?@.id·in·[1,3.0]].id => "[1,3]"
      json.get s $.goods[?@.id·nin·[1,3]].id => "[2]"
      json.get s $.goods[?@.id·in·$.sizes].id => "[1]"
      json.get s $.goods[?@.id·in·$.box.*].id => "[2,3]"
      json.get s $.goods[?"blue"·in·@.tags].id => "[2]"
      json.get s $.goods[?@.tags·in·[[],["red"]]].id => "[1,3]"
      json.get s $.goods[?@.id·in·1].id => "[]"
      json.get s $.goods[?@.id·nin·$.absent].id => "[1,2,3]"
      json.get s $.goods[?@.tags·subsetof·$.wanted].id => "[1,3]"
      json.get s $.goods[?@.tags·anyof·["blue","tan"]].id => "[2]"
      json.get s $.goods[?@.tags·noneof·["blue"]].id => "[1,3]"
      json.get s $.goods[?@.id·subsetof·[1]].id => "[]"
      json.get s $.goods[?@.keys()·anyof·["sold"]].id => "[2]"
      json.get s $.goods[?@.tags·size·2].id => "[2]"
      json.get s $.goods[?@.name·sizeof·3].id => "[1]"
      json.get s $.goods[?@·sizeof·5].id => "[2]"
      json.get s $.goods[?@.tags·empty·true].id => "[3]"
      json.get s $.goods[?@.name·empty·false].id => "[1,2]"
      json.get s $.goods[?@.id·empty·false].id => "[]"`,
  },
  {
    title: 'filters call functions',
    lines: `
      json.set s $ ${SHOP} => "OK"
      json.get s $.goods[?length(@.name)·>·3].id => "[2]"
      json.get s $.goods[?@.tags.length()·==·1].id => "[1]"
      json.get s $.goods[?length(@)·==·5].id => "[2]"
      json.get s $.goods[?count(@.tags[*])·==·0].id => "[3]"
      json.get s $.goods[?value(@.tags[*])·==·"red"].id => "[1]"
      json.get s $.goods[?match(@.name,·"ca.")].id => "[1]"
      json.get s $.goods[?search(@.name,·"ca.")].id => "[1,2]"
      json.get s $.goods[?!search(@.name,·"(")].id => "[1,2,3]"
      json.get s $.goods[?ceiling(@.price)·==·8].id => "[2]"
      json.get s $.goods[?floor(@.price)·==·7].id => "[2]"
      json.get s $.goods[?abs(@.price)·==·3].id => "[3]"
      json.get s $.goods[?concat(@.name,·"-",·@.tags[0])·==·"cap-red"].id => "[1]"
      json.get s $.goods[?first(@.tags)·==·last(@.tags)].id => "[1]"
      json.get s $.goods[?index(@.tags,·-2)·==·"red"].id => "[2]"
      json.get s $.goods[?@.price·>·avg($.goods[*].price)].id => "[1,2]"
      json.get s $.goods[?unknown(@)].id => "[]"
      json.numincrby s $.goods[?length(@.tags)·>·0].price 1 => "[13,8.5]"
      json.del s $.goods[?@.id·in·[1,2]] => 2`,
  },
  {
    title: 'projections compute values',
    lines: `
      json.set s $ ${SHOP} => "OK"
      json.get s $.n·+·1 => "[7]"
      json.get s $.n·-·1·-·2 => "[3]"
      json.get s $.n·*·$.half => "[15.0]"
      json.get s ($.n·+·2)·/·4 => "[2.0]"
      json.get s $.n·%·4 => "[2]"
      json.get s $.half·%·2 => "[0.5]"
      json.get s -$.n => "[-6]"
      json.get s -·$.half => "[-2.5]"
      json.get s $.max·+·1 => "[9.223372036854776e18]"
      json.get s $.huge·*·10 => "[]"
      json.get s $.n·%·0 => "[]"
      json.get s $.word·+·1 => "[]"
      json.get s $.absent·+·1 => "[]"
      json.get s $.sizes[*]·+·1 => "[]"
      json.get s ($.sizes[*]) => "[4,1,7]"
      json.get s n·*·2 => "[12]"
      json.get s $.word.length() => "[5]"
      json.get s length·(·$.box·) => "[2]"
      json.get s $.n.length() => "[]"
      json.get s $.sizes.length(1) => "[]"
      json.get s $.sizes.constructor() => "[]"
      json.get s $.sizes.sum() => "[12.0]"
      json.get s $.sizes.min() => "[1.0]"
      json.get s $.sizes.max() => "[7.0]"
      json.get s $.sizes.avg() => "[4.0]"
      json.get s $.box.*.stddev() => "[0.5]"
      json.get s $.none.sum() => "[]"
      json.get s $.wanted.max() => "[]"
      json.get s $.sizes.index(1.9) => "[1]"
      json.get s $.sizes.index(3) => "[]"
      json.get s $.sizes.last() => "[7]"
      json.get s $.huge.floor() => "[]"
      json.get s value($.sizes) => "[[4,1,7]]"
      json.get s $.box~ => "[\\"w\\",\\"h\\"]"
      json.get s $.box.keys().last() => "[\\"h\\"]"
      json.get s $.box.keys().count() => "[2]"
      json.get s $.goods[0,2].keys().length() => "[8]"
      json.get s $.sizes~ => "[]"
      json.get s $.sizes.append(0) => "[4,1,7,0]"
      json.get s $.sizes[?@·>·9].append({"a":1}) => "[{\\"a\\":1}]"
      json.get s $.none.append($.box.*) => "[[2,3]]"
      json.get s $.sizes.append($.absent) => "[]"
      json.get s $.sizes => "[[4,1,7]]"
      json.get s $.n·+ => !
      json.get s $.n·*·*·2 => !
      json.get s ($.n => !
      json.get s $.sizes.sum( => !
      json.get s $.box.keys()~ => !
      json.get s $.box~w => !
      json.get s $.n·+·1 $.half => "{\\"$.n·+·1\\":[7],\\"$.half\\":[2.5]}"
      json.get s n·+·1 half => "{\\"n·+·1\\":[7],\\"half\\":2.5}"
      3 json.get s format expand $.box~ => [["w","h"]]
      json.mget s none $.sizes.length() => ["[3]",null]
      json.mget s n·+·1 => ["[7]"]
      json.mget s $.n·+ => [null]
      json.resp s $.sizes.min() => ["1"]
      json.resp s value($.box) => [["{","w",2,"h",3]]
      json.resp s n·/·0 => []
      json.get s ${'('.repeat(5000)}$.n${')'.repeat(5000)} => ! nested too deeply
      json.get s $.n${'.abs()'.repeat(5000)} => ! nested too deeply
      json.get s $.n${'·+·1'.repeat(20_000)} => "[20006]"`,
  },
  {
    title: 'a projection cannot be modified or measured',
    lines: `
      json.set s $ ${SHOP} => "OK"
      json.set s $.n·+·1 1 => ! projection
      json.mset s $.n·+·1 1 => ! projection
      json.merge s $.n·+·1 1 => ! projection
      json.del s $.box~ => ! projection
      json.forget s $.n·+·1 => ! projection
      json.clear s $.n·+·1 => ! projection
      json.toggle s $.n·+·1 => ! projection
      json.numincrby s $.n·+·1 1 => ! projection
      json.nummultby s -$.n 2 => ! projection
      json.numpowby s $.n·+·1 2 => ! projection
      json.strappend s $.n·+·1 "x" => ! projection
      json.arrappend s $.sizes.append(1) 1 => ! projection
      json.arrinsert s $.n·+·1 0 1 => ! projection
      json.arrpop s $.n·+·1 => ! projection
      json.arrtrim s $.n·+·1 0 1 => ! projection
      json.arrindex s $.n·+·1 1 => ! projection
      json.arrlen s $.n·+·1 => ! projection
      json.type s n·+·1 => ! projection
      json.strlen s $.n·+·1 => ! projection
      json.objlen s $.n·+·1 => ! projection
      json.objkeys s $.n·+·1 => ! projection
      json.debug memory s length($.box) => ! projection
      json.get s $.n => "[6]"`,
  },
  {
    title: 'member names may contain digits and signs',
    lines: `
      json.set s $ {"2024":1,"a+1":2,"user:7":3,"a/b":4,"-$x":5,"length":6,"in":7,"a~b":8} => "OK"
      json.get s $.2024 => "[1]"
      json.get s $.a+1 => "[2]"
      json.get s user:7 => "3"
      json.get s $..a/b => "[4]"
      json.get s -$x => "5"
      json.get s $.length => "[6]"
      json.get s $.in => "[7]"
      json.get s $["a~b"] => "[8]"`,
  },
  {
    title: 'powers',
    lines: `
      json.set k $ {"i":3,"f":1.5,"s":"x","one":-1} => "OK"
      json.numpowby k $.* 2 => "[9,2.25,null,1]"
      json.numpowby k .i 0.5 => "3.0"
      json.numpowby k $.i -1 => "[0.3333333333333333]"
      3 json.numpowby k $.f 0 => [1]
      json.numpowby k .s 2 => ! does not contains a number
      json.numpowby none $ 2 => ! doesn't exist
      json.set k $ -2 => "OK"
      json.numpowby k $ 64 => ! overflow
      json.numpowby k $ 4000000000 => ! overflow
      json.numpowby k $ -1 => ! overflow
      json.numpowby k $ 0.5 => !
      json.numpowby k $ 63 => "[-9223372036854775808]"`,
  },
  {
    title: 'float arrays with reduced precision',
    lines: `
      json.set k $ [0.1,-0.7,100.0] fpha bf16 => "OK"
      json.get k => "[0.1,-0.7,100.0]"
      json.set k $ {"v":[3.14159265358979],"x":3.14159265358979} FPHA FP32 => "OK"
      json.get k => "{\\"v\\":[3.1415927],\\"x\\":3.14159265358979}"
      json.set k $.v [[3.14159,2049.0,1e-9]] xx fpha fp16 => "OK"
      json.get k .v => "[[3.14,2048.0,0.0]]"
      json.set k $ [1.7e308] fpha fp64 => "OK"
      json.set k $ [0.5,70000.0] fpha fp16 => ! value out of range
      json.set k $ [1.7e308] fpha fp32 => ! value out of range
      json.set k $ [0.5] fpha fp8 => ! invalid FPHA type
      json.set k $ [0.5] fpha => ! wrong number of arguments
      json.get k => "[1.7e308]"`,
  },
];
