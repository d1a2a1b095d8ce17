/**
 * The Data page: a read-only browser for keys and search indexes. The user's password stays in the page's memory and is
 * sent with each request to the placement manager (PM), which passes it on to a node. Keys and values are always
 * rendered as plain text.
 */

import { useState } from 'preact/hooks';
import type {
  DataAccess,
  IndexesPage,
  KeysPage,
  Overview,
  SearchPage,
  ValuePage,
} from '../src/pm/dashboard/wire.js';
import { DATA_TYPES } from '../src/util/data-types.js';
import { post } from './client.js';
import { Indexes } from './indexes.js';
import { Panel, Select } from './parts.js';
import { escapeForDisplay, formatBytes, formatInteger, plural, toByteString } from './words.js';

const TYPES = [
  ['', 'any type'] as const,
  ...[...DATA_TYPES].map(([name, { label }]) => [name, label ?? name] as const),
];

/** A page of a scan, or of a search. */
type Results = KeysPage & Partial<SearchPage>;
type Keys = KeysPage['keys'];
/** Selects the listed keys, either by a scan or by a search. */
type Listing =
  { readonly pattern: string; readonly type: string } | { readonly index: string; readonly query: string };

export function DataPage({ overview: { tables } }: { readonly overview: Overview }) {
  const [access, setAccess] = useState<DataAccess>({ table: 'default', user: '', password: '' });
  const [pattern, setPattern] = useState('');
  const [type, setType] = useState('');
  const [results, setResults] = useState<Results & { readonly listing: Listing }>();
  const [indexes, setIndexes] = useState<IndexesPage['indexes']>();
  const [selectedKey, selectKey] = useState<string>();
  const [failure, setFailure] = useState('');
  const loadPage = async (listing: Listing, cursor: string, previous: Keys): Promise<void> => {
    setFailure('');
    try {
      const page = await post<Results>('index' in listing ? 'search' : 'keys', {
        ...access,
        ...listing,
        cursor,
      });
      setResults({ ...page, keys: [...previous, ...page.keys], listing });
    } catch (error) {
      setResults(undefined);
      setFailure((error as Error).message);
    }
  };
  const show = (listing: Listing): void => {
    selectKey(undefined);
    void loadPage(listing, '0', []);
  };
  const search = (event: SubmitEvent): void => {
    event.preventDefault();
    show({ pattern: toByteString(pattern), type });
  };
  const loadIndexes = (): void => {
    setFailure('');
    post<IndexesPage>('indexes', access).then(
      (page) => setIndexes(page.indexes),
      (error: Error) => setFailure(error.message),
    );
  };
  const change = (changes: Partial<DataAccess>): void => {
    setResults(undefined);
    setIndexes(undefined);
    selectKey(undefined);
    setAccess({ ...access, ...changes });
  };
  return (
    <Panel title="Data">
      <form class="search" onSubmit={search}>
        <Select
          label="Table"
          value={access.table}
          options={tables.map(({ name }) => [name, name])}
          onChange={(table) => change({ table })}
        />
        <label>
          Password{' '}
          <input
            type="password"
            autocomplete="off"
            placeholder="if required"
            value={access.password}
            onInput={({ currentTarget }) => change({ password: currentTarget.value })}
          />
        </label>
        <label>
          User{' '}
          <input
            autocomplete="off"
            placeholder="table owner"
            size={10}
            value={access.user}
            onInput={({ currentTarget }) => change({ user: currentTarget.value })}
          />
        </label>
        <label>
          Key pattern{' '}
          <input
            placeholder="*"
            autocomplete="off"
            value={pattern}
            onInput={({ currentTarget }) => setPattern(currentTarget.value)}
          />
        </label>
        <Select label="Type" value={type} options={TYPES} onChange={setType} />
        <button type="submit" class="main">
          Show keys
        </button>
        <button type="button" onClick={loadIndexes}>
          Show indexes
        </button>
      </form>
      {indexes && <Indexes indexes={indexes} runQuery={(index, query) => show({ index, query })} />}
      {failure !== '' && (
        <p class="error" role="alert">
          {failure}
        </p>
      )}
      {results && (
        <div class="data">
          <KeyList
            results={results}
            selectedKey={selectedKey}
            selectKey={selectKey}
            loadMore={() => loadPage(results.listing, results.cursor, results.keys)}
          />
          {selectedKey !== undefined && <Value key={selectedKey} access={access} name={selectedKey} />}
        </div>
      )}
    </Panel>
  );
}

interface KeyListProps {
  readonly results: Results;
  readonly selectedKey: string | undefined;
  readonly selectKey: (key: string) => void;
  readonly loadMore: () => void;
}

function KeyList({ results: { keys, cursor, total }, selectedKey, selectKey, loadMore }: KeyListProps) {
  return (
    <div class="key-list">
      {total !== undefined && total > 0 && <p>{plural(total, 'matching document')}</p>}
      <ul aria-label="Keys">
        {keys.map(({ key, type, ttlMs }) => (
          <li key={key}>
            <button type="button" aria-pressed={key === selectedKey} onClick={() => selectKey(key)}>
              <code>{escapeForDisplay(key) || '(empty)'}</code>
              <small>
                {type}
                {ttlMs >= 0 && `, expires in ${formatInteger(ttlMs / 1000)} s`}
              </small>
            </button>
          </li>
        ))}
      </ul>
      {keys.length === 0 && (
        <p class="empty">
          {cursor === '0' ? 'No matching keys.' : 'No matches among the keys scanned so far.'}
        </p>
      )}
      {cursor !== '0' && (
        <button type="button" onClick={loadMore}>
          {total === undefined ? 'Continue scan' : 'More results'}
        </button>
      )}
    </div>
  );
}

function Value({ access, name }: { readonly access: DataAccess; readonly name: string }) {
  const [pages, setPages] = useState<readonly ValuePage[]>([]);
  const [failure, setFailure] = useState('');
  const [isRequested, setRequested] = useState(false);
  const loadPage = async (cursor: string): Promise<void> => {
    setFailure('');
    try {
      const page = await post<ValuePage>('value', { ...access, key: name, cursor });
      setPages((previous) => [...previous, page]);
    } catch (error) {
      setFailure((error as Error).message);
    }
  };
  if (!isRequested) {
    setRequested(true);
    void loadPage('0');
  }
  const last = pages.at(-1);
  return (
    <section class="value" aria-label="Value">
      <h3>
        <code>{escapeForDisplay(name) || '(empty)'}</code>
        {last && <small>{sizeText(last)}</small>}
      </h3>
      {failure !== '' && (
        <p class="error" role="alert">
          {failure}
        </p>
      )}
      {last && <Rows type={last.type} rows={pages.flatMap(({ rows }) => rows)} />}
      {last && last.cursor !== '' && (
        <button type="button" onClick={() => loadPage(last.cursor)}>
          Load more
        </button>
      )}
    </section>
  );
}

function sizeText({ type, size, ttlMs }: ValuePage): string {
  const expires = ttlMs < 0 ? '' : `, expires in ${formatInteger(ttlMs / 1000)} s`;
  const isInBytes = type === 'string' || DATA_TYPES.get(type)?.infoCommand !== undefined;
  return `${type}, ${isInBytes ? formatBytes(size) : plural(size, 'element')}${expires}`;
}

function Rows({ type, rows }: { readonly type: string; readonly rows: readonly (readonly string[])[] }) {
  if (type === 'string') return <pre>{escapeForDisplay(rows.map(([chunk]) => chunk).join(''))}</pre>;
  return (
    <div class="scroll">
      <table>
        <tbody>
          {rows.map((cells, at) => (
            <tr key={at}>
              {cells.map((cell, column) => (
                <td key={column} class="long">
                  <code>{escapeForDisplay(cell)}</code>
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}
