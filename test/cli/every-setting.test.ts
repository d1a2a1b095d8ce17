/** Gives every setting of every command a value other than its default, from each source that it accepts. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { z } from 'zod';
import { createProgram } from '../../src/cli/program.js';
import { startSchema } from '../../src/cli/start/start.js';
import { nodeConfigSchema } from '../../src/node/config/config.js';
import { pmConfigSchema } from '../../src/pm/config.js';
import { environmentName, isSecretKey, loadConfig, toKebabCase } from '../../src/runtime/config.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { commandsByName } from '../../testkit/in-process-cli.js';

const SCHEMAS: Readonly<Record<string, z.ZodObject>> = {
  start: startSchema,
  node: nodeConfigSchema,
  pm: pmConfigSchema,
  'pm recover': pmConfigSchema,
  'config check node': nodeConfigSchema,
  'config check pm': pmConfigSchema,
};
const TEXTS = ['/other', 'other', 'other:1', 'KEA', 'etcd://other:1', 'http://other'];

/** Returns a valid value that is not the default. */
function otherValue(schema: z.ZodObject, key: string, fallback: unknown) {
  const field = schema.shape[key] as z.ZodType;
  const { enum: choices = [], minimum = 0 } = z.toJSONSchema(field, { io: 'input' });
  const candidates = [
    ...choices,
    true,
    false,
    minimum,
    minimum + 1,
    ...TEXTS,
    ...TEXTS.map((text) => [text]),
  ];
  const value = candidates.find((other) => other !== fallback && field.safeParse(other).success);
  assert.notEqual(value, undefined, `add a value for ${key} to TEXTS`);
  return value;
}

async function parseFlags(name: string, flags: readonly string[]) {
  const program = await createProgram(name.split(' ')[0]);
  const command = new Map(commandsByName(program))
    .get(name)!
    .exitOverride()
    .action(() => {});
  const required = command.options.flatMap(({ long, mandatory }) => (mandatory ? [long!, '1'] : []));
  await program.parseAsync([...name.split(' '), ...required, ...flags], { from: 'user' });
  return command.opts();
}

test('all commands with settings are listed', async () => {
  const names = commandsByName(await createProgram())
    .filter(([, { options }]) => options.some(({ long }) => long === '--config'))
    .map(([name]) => name);
  assert.deepEqual(names.toSorted(), Object.keys(SCHEMAS).toSorted());
});

for (const [name, schema] of Object.entries(SCHEMAS))
  test(`talus ${name} takes each setting from a flag, the environment and a file`, async (context) => {
    const directory = temporaryDirectory(context);
    const [file, secretFile] = [join(directory, 'settings.yaml'), join(directory, 'secret')];
    const defaults = loadConfig(schema, { flags: await parseFlags(name, []) });
    assert.deepEqual(defaults, loadConfig(schema, {}));
    for (const key of Object.keys(schema.shape)) {
      if (key.endsWith('File') && isSecretKey(schema, key.slice(0, -'File'.length))) continue;
      const value = otherValue(schema, key, defaults[key]);
      writeFileSync(secretFile, String(value));
      const [given, text] = isSecretKey(schema, key) ? [`${key}File`, secretFile] : [key, String(value)];
      const flag = `--${toKebabCase(given)}`;
      const sources = {
        flag: { flags: await parseFlags(name, [flag, text]) },
        'flag with =': { flags: await parseFlags(name, [`${flag}=${text}`]) },
        variable: { env: { [environmentName(key)]: String(value) } },
        'variable of the flag': { env: { [environmentName(given)]: text } },
        file: { file, text: `${toKebabCase(given)}: ${text}\n` },
      };
      for (const [source, settings] of Object.entries(sources))
        assert.deepEqual(loadConfig(schema, settings)[key], value, `${key} from a ${source}`);
    }
  });
