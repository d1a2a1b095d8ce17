/** Extracts element text from S3's XML responses, which are simple enough not to need a full parser. */
const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" };

/** Returns the text of every element with the given name. */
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
