/** The commands for spelling dictionaries and synonym groups. Both are stored in the table's catalog. */

import { array, integer, latin1, OK, type Reply } from '../../resp/reply.js';
import type { ArgumentReader } from '../arguments.js';
import type { Coordinator } from '../coordinator.js';
import type { WordLists } from '../index/definition.js';
import { foldCase } from '../index/tokenizer.js';
import { groupsByWord } from '../query/synonyms.js';
import { checkSize } from './definitions.js';
import { namedMap } from './info.js';
import { unsupported } from './schema.js';

export function wordsOf(lists: WordLists | undefined, name: string): readonly string[] {
  return lists?.find(([other]) => other === name)?.[1] ?? [];
}

function withList(lists: WordLists | undefined, name: string, words: ReadonlySet<string>): WordLists {
  return [...new Map(lists).set(name, [...words])].filter(([, list]) => list.length > 0);
}

export function changeDictionary(action: 'add' | 'delete') {
  return async (coordinator: Coordinator, input: ArgumentReader): Promise<Reply> => {
    const [name, terms] = [input.text('dictionary'), input.rest()];
    let changed = 0;
    await coordinator.changeCatalog((catalog) => {
      const before = wordsOf(catalog.dictionaries, name);
      const words = new Set(before);
      for (const term of terms) words[action](term);
      changed = Math.abs(words.size - before.length);
      return changed === 0
        ? undefined
        : checkSize({ ...catalog, dictionaries: withList(catalog.dictionaries, name, words) });
    });
    return integer(changed);
  };
}

export async function dumpDictionary(coordinator: Coordinator, input: ArgumentReader): Promise<Reply> {
  const { dictionaries } = await coordinator.readCatalog();
  return { kind: 'set', items: wordsOf(dictionaries, input.text('dictionary')).toSorted().map(latin1) };
}

export async function updateSynonyms(coordinator: Coordinator, input: ArgumentReader): Promise<Reply> {
  const [name, group] = [input.text('index'), input.text('group')];
  // Queries are expanded, so a group cannot leave out the documents that already exist.
  if (input.accept('SKIPINITIALSCAN')) throw unsupported('the SKIPINITIALSCAN option of FT.SYNUPDATE');
  const terms = input.rest().map(foldCase);
  await coordinator.changeCatalog((catalog) => {
    const index = coordinator.requireIndex(catalog, name);
    const synonyms = withList(index.synonyms, group, new Set(wordsOf(index.synonyms, group).concat(terms)));
    return checkSize({
      ...catalog,
      indexes: catalog.indexes.map((other) => (other === index ? { ...index, synonyms } : other)),
    });
  });
  return OK;
}

export async function dumpSynonyms(coordinator: Coordinator, input: ArgumentReader): Promise<Reply> {
  const { synonyms = [] } = coordinator.requireIndex(await coordinator.readCatalog(), input.text('index'));
  return namedMap(
    Array.from(groupsByWord(synonyms), ([word, groups]) => [word, array(groups.map(([id]) => latin1(id)))]),
  );
}
