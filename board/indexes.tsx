/** The search indexes on the Data page, and the form that queries one. Names are always rendered as plain text. */
import { useState } from 'preact/hooks';
import type { IndexSummary } from '../src/pm/dashboard/wire.js';
import { Select } from './parts.js';
import { escapeForDisplay, formatInteger, toByteString } from './words.js';

interface IndexesProps {
  readonly indexes: readonly IndexSummary[];
  readonly runQuery: (index: string, query: string) => void;
}

export function Indexes({ indexes, runQuery }: IndexesProps) {
  const [chosen, choose] = useState<string>();
  const [query, setQuery] = useState('');
  const index = indexes.find(({ name }) => name === chosen) ?? indexes[0];
  if (index === undefined) return <p class="empty">This table has no search indexes.</p>;
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    runQuery(index.name, toByteString(query.trim() || '*'));
  };
  return (
    <section class="indexes" aria-label="Indexes">
      <div class="scroll">
        <table>
          <thead>
            <tr>
              <th>Index</th>
              <th>Keys</th>
              <th>Fields</th>
              <th>Documents</th>
            </tr>
          </thead>
          <tbody>
            {indexes.map((summary) => (
              <IndexRow key={summary.name} index={summary} />
            ))}
          </tbody>
        </table>
      </div>
      <form class="search" onSubmit={submit}>
        <Select
          label="Index"
          value={index.name}
          options={indexes.map(({ name }) => [name, escapeForDisplay(name)])}
          onChange={choose}
        />
        <label>
          Query{' '}
          <input
            placeholder="*"
            autocomplete="off"
            size={30}
            value={query}
            onInput={({ currentTarget }) => setQuery(currentTarget.value)}
          />
        </label>
        <button type="submit">Run query</button>
      </form>
    </section>
  );
}

function IndexRow({ index }: { readonly index: IndexSummary }) {
  const { name, keyType, prefixes, fields, documents, indexedFraction } = index;
  const cells = [
    name,
    `${keyType} ${prefixes.map((prefix) => `${prefix}*`).join(', ')}`,
    fields.map((field) => `${field.name} ${field.type}`).join(', '),
  ];
  return (
    <tr>
      {cells.map((cell, column) => (
        <td key={column} class="long">
          <code>{escapeForDisplay(cell)}</code>
        </td>
      ))}
      <td>
        {formatInteger(documents)}
        {indexedFraction < 1 && ` (backfill at ${Math.floor(indexedFraction * 100)}%)`}
      </td>
    </tr>
  );
}
