/** Reads the text between tags in AWS' answers, which are flat enough to be read without a parser. */
const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" };

/** The texts of all elements of that name. */
export function elementTexts(xml: string, name: string): readonly string[] {
  const matches = xml.matchAll(new RegExp(`<${name}>([^<]*)</${name}>`, 'g'));
  return [...matches].map(([, text]) =>
    text!.replace(/&(?:#(x?[0-9a-f]+)|(\w+));/gi, (match, code?: string, entity?: string) =>
      code === undefined
        ? (ENTITIES[entity!] ?? match)
        : String.fromCodePoint(Number(code.replace(/^x/i, '0x'))),
    ),
  );
}
