/** Loads the Snowball stemmer of a language when it is first needed. The library's version is part of the disk format. */
import { createRequire } from 'node:module';

type Stemmer = (word: string) => string;

const LANGUAGES = new Set(
  `arabic armenian danish dutch finnish french german greek hindi hungarian indonesian irish italian lithuanian nepali
  norwegian portuguese romanian russian serbian spanish swedish tamil turkish`.split(/\s+/),
);
const require = createRequire(import.meta.url);
const loaded = new Map<string, Stemmer>();

export function snowballStemmer(language: string): Stemmer | undefined {
  if (LANGUAGES.has(language) && !loaded.has(language))
    loaded.set(language, require(`@orama/stemmers/${language === 'hindi' ? 'indian' : language}`).stemmer);
  return loaded.get(language);
}
