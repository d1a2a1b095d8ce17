/**
 * Calls of filter and sketch commands for scenarios.ts, on existing keys, new keys and keys of other types.
 */
import { BloomHeader, createBloomHeader } from '../../src/commands/probabilistic/bloom-chain.js';
import { encodeCuckooHeader } from '../../src/commands/probabilistic/cuckoo-filter.js';

const BLOOM_HEAD = createBloomHeader({ capacity: 5, error: 0.01, expansion: 2, isNonScaling: false })!;
const BLOOM_BYTES = new BloomHeader(BLOOM_HEAD).bytes;
const CUCKOO_HEAD = encodeCuckooHeader({
  elements: 1,
  buckets: 4,
  deleted: 0,
  filters: 1,
  bucketSize: 2,
  maxIterations: 20,
  expansion: 1,
});

export const FILTER_SCENARIOS: Readonly<Record<string, readonly string[]>> = {
  'bf.add': ['bf.add bf new', 'bf.add bf x', 'bf.add new x', 'bf.add a x'],
  'bf.card': ['bf.card bf', 'bf.card none', 'bf.card a'],
  'bf.debug': ['bf.debug bf', 'bf.debug none'],
  'bf.exists': ['bf.exists bf x', 'bf.exists bf no', 'bf.exists none x', 'bf.exists a x'],
  'bf.info': ['bf.info bf', 'bf.info bf size', 'bf.info none'],
  'bf.insert': ['bf.insert new capacity 3 error 0.1 items 1 2 3 4 5', 'bf.insert none nocreate items x'],
  'bf.loadchunk': [
    `bf.loadchunk new 1 ${BLOOM_HEAD.toString('latin1')}`,
    `bf.loadchunk bf ${BLOOM_BYTES + 1} ${'x'.repeat(BLOOM_BYTES)}`,
    'bf.loadchunk none 9 x',
  ],
  'bf.madd': ['bf.madd bf a b x c', 'bf.madd new a a'],
  'bf.mexists': ['bf.mexists bf x no', 'bf.mexists none x'],
  'bf.reserve': ['bf.reserve new 0.001 100000 expansion 4', 'bf.reserve bf 0.1 1'],
  'bf.scandump': ['bf.scandump bf 0', 'bf.scandump bf 1', 'bf.scandump bf 9999'],
  'cf.add': ['cf.add cf new', 'cf.add new x', 'cf.add a x'],
  'cf.addnx': ['cf.addnx cf x', 'cf.addnx new x'],
  'cf.compact': ['cf.compact cf', 'cf.compact none'],
  'cf.count': ['cf.count cf x', 'cf.count none x'],
  'cf.debug': ['cf.debug cf', 'cf.debug none'],
  'cf.del': ['cf.del cf x', 'cf.del cf no', 'cf.del none x'],
  'cf.exists': ['cf.exists cf x', 'cf.exists none x'],
  'cf.info': ['cf.info cf', 'cf.info none'],
  'cf.insert': ['cf.insert new capacity 8 items a b c', 'cf.insert none nocreate items x'],
  'cf.insertnx': ['cf.insertnx cf items x new', 'cf.insertnx new items x x'],
  'cf.loadchunk': [
    `cf.loadchunk new 1 ${CUCKOO_HEAD.toString('latin1')}`,
    'cf.loadchunk cf 3 xy',
    'cf.loadchunk none 9 x',
  ],
  'cf.mexists': ['cf.mexists cf x no', 'cf.mexists none x'],
  'cf.reserve': ['cf.reserve new 1000 bucketsize 4', 'cf.reserve cf 10'],
  'cf.scandump': ['cf.scandump cf 0', 'cf.scandump cf 1', 'cf.scandump cf 9999'],
  'cms.incrby': ['cms.incrby cms x 3 new 4', 'cms.incrby none x 1'],
  'cms.info': ['cms.info cms', 'cms.info none'],
  'cms.initbydim': ['cms.initbydim new 100 5', 'cms.initbydim cms 100 5'],
  'cms.initbyprob': ['cms.initbyprob new 0.01 0.01'],
  'cms.merge': ['cms.merge cms 2 cms cms2 weights 2 3', 'cms.merge none 1 cms', 'cms.merge cms 1 none'],
  'cms.query': ['cms.query cms x no', 'cms.query none x'],
  'tdigest.add': ['tdigest.add td 5 -1', 'tdigest.add none 1'],
  'tdigest.byrank': ['tdigest.byrank td 0 2 99'],
  'tdigest.byrevrank': ['tdigest.byrevrank td 0 2 99'],
  'tdigest.cdf': ['tdigest.cdf td 0 2.5 99'],
  'tdigest.create': ['tdigest.create new compression 200', 'tdigest.create td'],
  'tdigest.info': ['tdigest.info td', 'tdigest.info none'],
  'tdigest.max': ['tdigest.max td', 'tdigest.max none'],
  'tdigest.merge': [
    'tdigest.merge new 2 td td',
    'tdigest.merge td 1 td override',
    'tdigest.merge new 1 none',
  ],
  'tdigest.min': ['tdigest.min td', 'tdigest.min none'],
  'tdigest.quantile': ['tdigest.quantile td 0 0.5 1'],
  'tdigest.rank': ['tdigest.rank td 0 2 99'],
  'tdigest.reset': ['tdigest.reset td', 'tdigest.reset none'],
  'tdigest.revrank': ['tdigest.revrank td 0 2 99'],
  'tdigest.trimmed_mean': ['tdigest.trimmed_mean td 0.1 0.9'],
  'topk.add': ['topk.add top x new x', 'topk.add none x'],
  'topk.count': ['topk.count top x no', 'topk.count none x'],
  'topk.incrby': ['topk.incrby top x 5 new 9', 'topk.incrby none x 1'],
  'topk.info': ['topk.info top', 'topk.info none'],
  'topk.list': ['topk.list top', 'topk.list top withcount', 'topk.list none'],
  'topk.query': ['topk.query top x no', 'topk.query none x'],
  'topk.reserve': ['topk.reserve new 5', 'topk.reserve new 5 10 3 0.5', 'topk.reserve top 3'],
};

export const FILTER_PREPARATION: readonly string[] = [
  'bf.insert bf capacity 5 items x y',
  'cf.insert cf capacity 8 items x y x',
  'cms.initbydim cms 20 3',
  'cms.initbydim cms2 20 3',
  'cms.incrby cms x 2 y 3',
  'cms.incrby cms2 x 4',
  'topk.reserve top 2 4 3 0.9',
  'topk.add top x x y',
  'tdigest.create td',
  'tdigest.add td 1 2 3 4',
];
