/**
 * Looks into keys, read-only, with the user's own password: it stays in this page, and goes with each question to PM, which hands it to a node.
 * What users wrote is shown as text, whatever it is.
 */
import { useState } from 'preact/hooks';
import type { DataAccess, KeysPage, Overview, ValuePage } from '../src/pm/board/wire.js';
import { send } from './client.js';
import { Choice, Panel } from './parts.js';
import { asBytes, bytes, many, shown, whole } from './words.js';

/** Their values come as figures, and their sizes in bytes. */
const SKETCHES = [
  ['MBbloom--', 'Bloom filter'],
  ['MBbloomCF', 'cuckoo filter'],
  ['CMSk-TYPE', 'count-min sketch'],
  ['TopK-TYPE', 'top-k list'],
  ['TDIS-TYPE', 't-digest'],
] as const;

const TYPES = [
  ...['', 'string', 'hash', 'list', 'set', 'zset', 'stream'].map(
    (type) => [type, type || 'any type'] as const,
  ),
  ['ReJSON-RL', 'JSON document'] as const,
  ...SKETCHES,
];

type Keys = KeysPage['keys'];

export function DataPage({ overview: { tables } }: { readonly overview: Overview }) {
  const [access, setAccess] = useState<DataAccess>({ table: 'default', user: '', password: '' });
  const [pattern, setPattern] = useState('');
  const [type, setType] = useState('');
  const [found, setFound] = useState<KeysPage>();
  const [opened, open] = useState<string>();
  const [trouble, setTrouble] = useState('');
  const look = async (cursor: string, before: Keys): Promise<void> => {
    setTrouble('');
    try {
      const request = { ...access, pattern: asBytes(pattern), type, cursor };
      const page = await send<KeysPage>('keys', request);
      setFound({ ...page, keys: [...before, ...page.keys] });
    } catch (error) {
      setFound(undefined);
      setTrouble((error as Error).message);
    }
  };
  const begin = (event: SubmitEvent): void => {
    event.preventDefault();
    open(undefined);
    void look('0', []);
  };
  const change = (changes: Partial<DataAccess>): void => {
    setFound(undefined);
    open(undefined);
    setAccess({ ...access, ...changes });
  };
  return (
    <Panel title="Data">
      <form class="search" onSubmit={begin}>
        <Choice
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
            placeholder="if it has one"
            value={access.password}
            onInput={({ currentTarget }) => change({ password: currentTarget.value })}
          />
        </label>
        <label>
          User{' '}
          <input
            autocomplete="off"
            placeholder="its owner"
            size={10}
            value={access.user}
            onInput={({ currentTarget }) => change({ user: currentTarget.value })}
          />
        </label>
        <label>
          Keys like{' '}
          <input
            placeholder="*"
            autocomplete="off"
            value={pattern}
            onInput={({ currentTarget }) => setPattern(currentTarget.value)}
          />
        </label>
        <Choice label="Type" value={type} options={TYPES} onChange={setType} />
        <button type="submit" class="main">
          Show keys
        </button>
      </form>
      {trouble !== '' && (
        <p class="trouble" role="alert">
          {trouble}
        </p>
      )}
      {found && (
        <div class="data">
          <KeyList found={found} opened={opened} open={open} more={() => look(found.cursor, found.keys)} />
          {opened !== undefined && <Value key={opened} access={access} name={opened} />}
        </div>
      )}
    </Panel>
  );
}

interface KeyListProps {
  readonly found: KeysPage;
  readonly opened: string | undefined;
  readonly open: (key: string) => void;
  readonly more: () => void;
}

function KeyList({ found: { keys, cursor }, opened, open, more }: KeyListProps) {
  return (
    <div class="key-list">
      <ul aria-label="Keys">
        {keys.map(({ key, type, ttlMs }) => (
          <li key={key}>
            <button type="button" aria-pressed={key === opened} onClick={() => open(key)}>
              <code>{shown(key) || '(empty)'}</code>
              <small>
                {type}
                {ttlMs >= 0 && `, expires in ${whole(ttlMs / 1000)} s`}
              </small>
            </button>
          </li>
        ))}
      </ul>
      {keys.length === 0 && (
        <p class="empty">{cursor === '0' ? 'No such key.' : 'None among those that were looked at.'}</p>
      )}
      {cursor !== '0' && (
        <button type="button" onClick={more}>
          Look on
        </button>
      )}
    </div>
  );
}

function Value({ access, name }: { readonly access: DataAccess; readonly name: string }) {
  const [pages, setPages] = useState<readonly ValuePage[]>([]);
  const [trouble, setTrouble] = useState('');
  const [isAsked, setAsked] = useState(false);
  const look = async (cursor: string): Promise<void> => {
    setTrouble('');
    try {
      const page = await send<ValuePage>('value', { ...access, key: name, cursor });
      setPages((before) => [...before, page]);
    } catch (error) {
      setTrouble((error as Error).message);
    }
  };
  if (!isAsked) {
    setAsked(true);
    void look('0');
  }
  const last = pages.at(-1);
  return (
    <section class="value" aria-label="Value">
      <h3>
        <code>{shown(name) || '(empty)'}</code>
        {last && <small>{sizeText(last)}</small>}
      </h3>
      {trouble !== '' && (
        <p class="trouble" role="alert">
          {trouble}
        </p>
      )}
      {last && <Rows type={last.type} rows={pages.flatMap(({ rows }) => rows)} />}
      {last && last.cursor !== '' && (
        <button type="button" onClick={() => look(last.cursor)}>
          More
        </button>
      )}
    </section>
  );
}

function sizeText({ type, size, ttlMs }: ValuePage): string {
  const expires = ttlMs < 0 ? '' : `, expires in ${whole(ttlMs / 1000)} s`;
  const isInBytes = type === 'string' || SKETCHES.some(([name]) => name === type);
  return `${type}, ${isInBytes ? bytes(size) : many(size, 'element')}${expires}`;
}

function Rows({ type, rows }: { readonly type: string; readonly rows: readonly (readonly string[])[] }) {
  if (type === 'string') return <pre>{shown(rows.map(([part]) => part).join(''))}</pre>;
  return (
    <div class="scroll">
      <table>
        <tbody>
          {rows.map((cells, at) => (
            <tr key={at}>
              {cells.map((cell, column) => (
                <td key={column} class="long">
                  <code>{shown(cell)}</code>
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}
