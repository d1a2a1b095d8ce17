/** The documented searches of redis-om for Node. See ../search-applications.long.ts. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { createClient } from 'redis-4';
import { Repository, Schema, type Search } from 'redis-om';

const FIELDS = {
  artist: { type: 'string' },
  title: { type: 'text' },
  year: { type: 'number', sortable: true },
  genres: { type: 'string[]' },
  isSold: { type: 'boolean' },
  releasedAt: { type: 'date' },
  studio: { type: 'point' },
} as const;

const LONDON = { longitude: -0.18, latitude: 51.53 };
const RIO = { longitude: -43.2, latitude: -22.9 };
const ALBUMS = [
  { artist: 'The Beatles', title: 'Walking down Penny Lane', year: 1969, genres: ['rock'], studio: LONDON },
  { artist: 'Mílton & Lô', title: 'Clube da Esquina', year: 1972, genres: ['mpb', 'rock'], studio: RIO },
  { artist: 'Sade', title: 'The path we walked', year: 1984, genres: ['soul'], studio: LONDON },
];

async function expectYears(search: Search, ...years: readonly number[]): Promise<void> {
  const albums = await search.sortAscending('year').return.all({ pageSize: 2 });
  assert.deepEqual(
    albums.map(({ year }) => year),
    years,
  );
}

async function checkSearches(albums: Repository): Promise<void> {
  const where = (field: string) => albums.search().where(field);
  await expectYears(albums.search(), 1969, 1972, 1984);
  await expectYears(where('artist').equals('Mílton & Lô'), 1972);
  await expectYears(where('artist').does.not.equal('Sade'), 1969, 1972);
  await expectYears(where('year').between(1970, 1984).and('isSold').is.true(), 1972);
  await expectYears(where('year').lt(1972).or('genres').contains('soul'), 1969, 1984);
  await expectYears(where('genres').containsOneOf('mpb', 'soul'), 1972, 1984);
  await expectYears(where('releasedAt').after(new Date('1980-01-01')), 1984);
  await expectYears(where('title').matches('walks'), 1969, 1984);
  await expectYears(where('title').matches('esq*'), 1972);
  await expectYears(where('title').matchesExactly('penny lane'), 1969);
  await expectYears(where('title').matches('clubs', { fuzzyMatching: true }), 1972);
  await expectYears(
    where('studio').inRadius((circle) => circle.origin(RIO).radius(50).miles),
    1972,
  );
  assert.equal(await albums.searchRaw('@genres:{rock} @year:[1970 +inf]').return.count(), 1);
  assert.equal((await albums.search().return.max('year'))?.artist, 'Sade');
  assert.deepEqual(await albums.search().sortDescending('year').return.pageOfIds(1, 2), ['1972', '1969']);
}

const client = await createClient({ url: process.env.REDIS_URL! }).connect();
for (const dataStructure of ['JSON', 'HASH'] as const) {
  // The declared type is that of the library's own copy of node-redis.
  const albums = new Repository(
    new Schema(`album${dataStructure}`, FIELDS, { dataStructure }),
    client as never,
  );
  const save = (album: (typeof ALBUMS)[number]) =>
    albums.save(`${album.year}`, {
      ...album,
      isSold: album.year < 1980,
      releasedAt: new Date(`${album.year}`),
    });
  // The first album is indexed by the backfill, and the second call finds that the index is up to date.
  await save(ALBUMS[0]!);
  await albums.createIndex();
  await albums.createIndex();
  await Promise.all(ALBUMS.slice(1).map(save));
  // node-redis 4 reads this reply by position.
  const info = () => client.ft.info(`album${dataStructure}:index`);
  // On a busy machine, the backfill takes longer than FT.CREATE waits for it.
  while (Number((await info()).indexing) === 1) await sleep(20);
  await checkSearches(albums);
  const { numDocs, indexing, percentIndexed } = await info();
  assert.deepEqual([numDocs, indexing, percentIndexed].map(Number), [3, 0, 1]);
  await albums.remove('1972');
  await expectYears(albums.search(), 1969, 1984);
  await albums.dropIndex();
  await albums.dropIndex();
  await assert.rejects(albums.search().return.all(), /no such index/);
}
await client.quit();
process.stdout.write('done\n');
