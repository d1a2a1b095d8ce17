/**
 * Generates seeded random commands on filters and sketches: small ones that grow, large ones with many pages,
 * and DUMP of their values.
 */
type Pick = <Item>(items: readonly Item[]) => Item;
type CommandGenerator = (pick: Pick) => readonly string[];

const BLOOM = ['bf:0', 'bf:1', 'bf:2', 'a'];
const CUCKOO = ['cf:0', 'cf:1', 'cf:2', 'a'];
const SKETCHES = ['cms:0', 'cms:1', 'cms:2'];
const LISTS = ['top:0', 'top:1'];
const DIGESTS = ['td:0', 'td:1', 'td:2'];
const ALL = [...BLOOM, ...CUCKOO, ...SKETCHES, ...LISTS, ...DIGESTS];
const DIGITS = Array.from({ length: 12 }, (_, i) => String(i));
const NUMBERS = ['0', '1', '2.5', '-3', '1e10', '7', '100', '55.5'];

/**
 * The last capacity needs more pages than are loaded at once. It is rare, because each of its dumps takes as
 * long as thousands of commands.
 */
const CAPACITIES = [...Array.from({ length: 30 }, () => ['3', '100', '5000']).flat(), '1500000'];

const element = (pick: Pick): string => pick(DIGITS) + pick(DIGITS);
const elements = (pick: Pick): string[] => Array.from({ length: pick([1, 2, 3, 20]) }, () => element(pick));
const numbers = (pick: Pick): string[] => Array.from({ length: pick([1, 3, 40]) }, () => pick(NUMBERS));

export const FILTER_GENERATORS: readonly CommandGenerator[] = [
  (pick) => ['bf.reserve', pick(BLOOM), pick(['0.01', '0.0001']), pick(CAPACITIES)],
  (pick) => ['bf.madd', pick(BLOOM), ...elements(pick)],
  (pick) => ['bf.add', pick(BLOOM), element(pick)],
  (pick) => ['bf.mexists', pick(BLOOM), ...elements(pick)],
  (pick) => [pick(['bf.info', 'bf.debug', 'bf.card']), pick(BLOOM)],
  (pick) => ['bf.scandump', pick(BLOOM), pick(['0', '1'])],
  (pick) => ['cf.reserve', pick(CUCKOO), pick(['8', '1000', '9000']), ...pick([[], ['expansion', '2']])],
  (pick) => [pick(['cf.insert', 'cf.insertnx']), pick(CUCKOO), 'items', ...elements(pick)],
  (pick) => [pick(['cf.add', 'cf.addnx', 'cf.del', 'cf.del', 'cf.count']), pick(CUCKOO), element(pick)],
  (pick) => ['cf.mexists', pick(CUCKOO), ...elements(pick)],
  (pick) => [pick(['cf.info', 'cf.compact']), pick(CUCKOO)],
  (pick) => ['cms.initbydim', pick(SKETCHES), '300', '4'],
  (pick) => ['cms.incrby', pick(SKETCHES), ...elements(pick).flatMap((item) => [item, pick(DIGITS)])],
  (pick) => ['cms.query', pick(SKETCHES), ...elements(pick)],
  (pick) => ['cms.merge', pick(SKETCHES), '2', pick(SKETCHES), pick(SKETCHES), 'weights', '1', pick(DIGITS)],
  // A decay of 1 makes Top-K deterministic. The two sides have different random generators.
  (pick) => [
    'topk.reserve',
    pick(LISTS),
    ...pick([
      ['3', '5'],
      ['10', '50'],
    ]),
    '4',
    '1',
  ],
  (pick) => ['topk.add', pick(LISTS), ...elements(pick)],
  (pick) => ['topk.incrby', pick(LISTS), element(pick), pick(DIGITS)],
  (pick) => ['topk.list', pick(LISTS), 'withcount'],
  (pick) => [pick(['topk.query', 'topk.count']), pick(LISTS), ...elements(pick)],
  (pick) => ['tdigest.create', pick(DIGESTS), 'compression', pick(['10', '100'])],
  (pick) => ['tdigest.add', pick(DIGESTS), ...numbers(pick)],
  (pick) => ['tdigest.quantile', pick(DIGESTS), '0', '0.3', '0.5', '0.99', '1'],
  (pick) => [pick(['tdigest.rank', 'tdigest.cdf', 'tdigest.revrank']), pick(DIGESTS), ...numbers(pick)],
  (pick) => ['tdigest.merge', pick(DIGESTS), '2', pick(DIGESTS), pick(DIGESTS)],
  (pick) => [pick(['dump', 'type', 'pttl']), pick(ALL)],
  (pick) => ['bf.insert', pick(BLOOM), 'capacity', pick(['2', '500']), 'items', ...elements(pick)],
  (pick) => [pick(['bf.exists', 'cf.exists']), pick([...BLOOM, ...CUCKOO]), element(pick)],
  (pick) => ['bf.loadchunk', pick(BLOOM), pick(['1', '9', '5000']), pick(['x', 'some bits'])],
  (pick) => ['cf.loadchunk', pick(CUCKOO), pick(['1', '9', '5000']), pick(['x', 'prints'])],
  (pick) => ['cf.scandump', pick(CUCKOO), pick(['0', '1'])],
  (pick) => ['cf.debug', pick(CUCKOO)],
  (pick) => ['cms.initbyprob', pick(SKETCHES), '0.01', '0.1'],
  (pick) => [pick(['cms.info', 'topk.info']), pick([...SKETCHES, ...LISTS])],
  (pick) => [pick(['tdigest.byrank', 'tdigest.byrevrank']), pick(DIGESTS), '0', '3', '50'],
  (pick) => [pick(['tdigest.info', 'tdigest.min', 'tdigest.max', 'tdigest.reset']), pick(DIGESTS)],
  (pick) => ['tdigest.trimmed_mean', pick(DIGESTS), '0.1', '0.8'],
  (pick) => ['copy', pick(ALL), pick(ALL), 'replace'],
  (pick) => ['rename', pick(ALL), pick(ALL)],
  (pick) => ['pexpire', pick(ALL), pick(['500', '3000'])],
  (pick) => ['del', pick(ALL)],
];
