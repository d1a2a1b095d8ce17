/** Formats arbitrary user-supplied bytes for display, with the same escaping as Redis. */

const ESCAPES: Readonly<Record<string, string>> = {
  '\n': '\\n',
  '\r': '\\r',
  '\t': '\\t',
  '\x07': '\\a',
  '\b': '\\b',
  '"': '\\"',
  '\\': '\\\\',
};

/** Returns the bytes as a single-line string in double quotes, with non-printable characters escaped. */
export function quoted(bytes: Buffer): string {
  const text = bytes.toString('latin1').replace(/[^ !#-[\]-~]/g, (character) => {
    const code = character.charCodeAt(0).toString(16).padStart(2, '0');
    return ESCAPES[character] ?? `\\x${code}`;
  });
  return `"${text}"`;
}
