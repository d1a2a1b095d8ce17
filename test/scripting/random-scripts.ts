/** Generates scripts that pass random values through cjson, cmsgpack and string.format. */
import { type Random, seededRandom } from '../../src/runtime/random.js';

const WORDS = ['a', 'b c', '1', '', '\\0\\255', 'é', '\\n"', '/', 'x'.repeat(33)];
const FLAGS = ['', '-', '+', ' ', '0', '#', '-0', '+#', ' 0'];

function pick<Item>(random: Random, items: readonly Item[]): Item {
  return items[random.below(items.length)]!;
}

function number(random: Random): string {
  const digits = String(random.u32()).slice(0, 1 + random.below(10));
  const fraction = random.below(2) === 0 ? '' : `.${random.u32()}`;
  const power = random.below(3) === 0 ? `e${random.below(40) - 20}` : '';
  return `${random.below(2) === 0 ? '-' : ''}${digits}${fraction}${power}`;
}

function value(random: Random, depth: number): string {
  const kind = random.below(depth > 3 ? 4 : 7);
  if (kind === 0) return pick(random, ['true', 'false', 'cjson.null']);
  if (kind <= 2) return number(random);
  if (kind === 3) return `'${pick(random, WORDS)}'`;
  const items = Array.from({ length: random.below(5) }, () => value(random, depth + 1));
  if (kind === 4) return `{${items.join(',')}}`;
  const keyed = items.map(
    (item) => `[${pick(random, ["'k'", "'é'", '1', '2', '3', '7', '-1', '1.5'])}]=${item}`,
  );
  return `{${keyed.join(',')}}`;
}

function format(random: Random): string {
  const width = pick(random, ['', '3', '12', '25']);
  const precision = pick(random, ['', '', '.', '.0', '.2', '.9', '.17']);
  const item = `%${pick(random, FLAGS)}${width}${precision}${pick(random, [...'diouxXeEfgGs'])}`;
  return `return string.format('${item}|',${number(random)})`;
}

export function* randomScripts(seed: number, count: number): Iterable<string> {
  const random = seededRandom(seed);
  for (let generated = 0; generated < count; generated++) {
    if (generated % 3 === 0) yield format(random);
    const text = value(random, 0);
    yield `local v=${text} local ok,j=pcall(cjson.encode,v) local p=cmsgpack.pack(v) local u=cmsgpack.unpack(p)
      return {j,p,select(2,pcall(cjson.encode,u)),ok and cjson.encode(cjson.decode(j))}`;
  }
}
