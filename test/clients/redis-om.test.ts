/**
 * Saves redis-om objects through one node and fetches them through another. Its searches are tested in
 * `apps/search-applications.long.ts`.
 */
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { test } from 'node:test';
import * as redis4 from 'redis-4';
import * as redis6 from 'redis-6';
import { clusterForFile } from '../../testkit/fixtures.js';
import type { Address } from '../../testkit/resp-client.js';

type Client = ReturnType<typeof redis6.createClient>;
type Album = Readonly<Record<string, unknown>>;

interface Repository {
  save(id: string, album: Album): Promise<Album>;
  fetch(id: string): Promise<Album>;
  remove(id: string): Promise<void>;
  expire(id: string, seconds: number): Promise<void>;
  createIndex(): Promise<void>;
}

/** The parts of redis-om that the test uses. Its own types accept only clients of node-redis 4. */
interface RedisOm {
  readonly Schema: new (name: string, fields: object, options: object) => object;
  readonly Repository: new (schema: object, client: unknown) => Repository;
}

const redisOm = createRequire(import.meta.url)('redis-om') as RedisOm;

const FIELDS = {
  artist: { type: 'string' },
  title: { type: 'text' },
  year: { type: 'number' },
  genres: { type: 'string[]' },
  isSold: { type: 'boolean' },
  releasedAt: { type: 'date' },
  studio: { type: 'point' },
};

const ALBUM: Album = {
  artist: 'Mílton "Bituca"',
  title: 'Clube da Esquina',
  year: 1972,
  genres: ['mpb', 'folk'],
  isSold: true,
  releasedAt: new Date('1972-03-01'),
  studio: { longitude: -43.2, latitude: -22.9 },
};

const cluster = await clusterForFile({ nodes: 2 });

const VERSIONS = { 4: redis4 as unknown as typeof redis6, 6: redis6 };

for (const [version, { createClient }] of Object.entries(VERSIONS))
  for (const dataStructure of ['JSON', 'HASH'])
    test(`redis-om stores objects as ${dataStructure} with node-redis ${version}`, async (context) => {
      const name = `album-${version}-${dataStructure}`;
      const schema = new redisOm.Schema(name, FIELDS, { dataStructure });
      const open = async ({ host, port }: Address): Promise<Client> => {
        const client = createClient({ url: `redis://${host}:${port}` }) as Client;
        client.on('error', () => {});
        await client.connect();
        context.after(() => client.quit());
        return client;
      };
      const [one, other] = [await open(cluster.addresses[0]!), await open(cluster.addresses[1]!)];
      const [firstRepository, secondRepository] = [
        new redisOm.Repository(schema, one),
        new redisOm.Repository(schema, other),
      ];

      await firstRepository.save('esquina', ALBUM);
      assert.deepEqual(fieldsOf(await secondRepository.fetch('esquina')), ALBUM);
      await secondRepository.save('esquina', { ...ALBUM, year: 1973, genres: ['mpb'] });
      assert.deepEqual(fieldsOf(await firstRepository.fetch('esquina')), {
        ...ALBUM,
        year: 1973,
        genres: ['mpb'],
      });
      await firstRepository.expire('esquina', 100);
      assert.ok((await other.ttl(`${name}:esquina`)) > 0);
      await secondRepository.remove('esquina');
      assert.equal(await one.exists(`${name}:esquina`), 0);

      await firstRepository.createIndex();
      assert.equal(await other.sendCommand(['FT.DROPINDEX', `${name}:index`]), 'OK');
    });

/** Returns the object without the symbol properties in which redis-om stores its ID and key. */
function fieldsOf(album: Album): Album {
  return Object.fromEntries(Object.entries(album));
}
