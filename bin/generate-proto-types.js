// Generates TypeScript types for the messages under proto/talus, with one file per package in src/rpc/generated.
// Every build runs this script before the compiler.
//
// The types describe a message as `loadProto` (src/rpc/grpc/proto.ts) decodes it. It uses protobufjs, the parser behind
// proto-loader, because `proto-loader-gen-types` emits two mutable types and one file for each message.
const { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } = require('node:fs');
const { join, resolve } = require('node:path');
const { Enum, Root, Type } = require('protobufjs');

const protoDirectory = join(__dirname, '..', 'proto');
const outputDirectory = join(__dirname, '..', 'src', 'rpc', 'generated');
/** All other scalar types, including 64-bit integers, are decoded as numbers. */
const SCALAR_TYPES = { string: 'string', bool: 'boolean', bytes: 'Buffer' };

const root = new Root();
root.resolvePath = (_origin, target) => resolve(protoDirectory, target);
const files = readdirSync(protoDirectory, { recursive: true }).filter((name) => name.endsWith('.proto'));
root.loadSync(files.sort(), { alternateCommentMode: true }).resolveAll();

mkdirSync(outputDirectory, { recursive: true });
for (const { name, nested } of root.lookup('talus').nestedArray) {
  const header = `/** Generated from proto/talus/${name}/v1 by bin/generate-proto-types.js. Do not edit. */\n`;
  const text = [header, ...nested.v1.nestedArray.flatMap(formatDeclaration)].join('\n');
  const path = join(outputDirectory, `${name}.ts`);
  if (!existsSync(path) || readFileSync(path, 'utf8') !== text) writeFileSync(path, text);
}

function formatDeclaration(definition) {
  const head = `${formatComment(definition, '')}export`;
  if (definition instanceof Enum) {
    const names = Object.keys(definition.values).map((name) => `'${name}'`);
    return `${head} type ${definition.name} = ${names.join(' | ')};\n`;
  }
  if (!(definition instanceof Type)) return [];
  return `${head} interface ${definition.name} {\n${definition.fieldsArray.map(formatField).join('')}}\n`;
}

function formatField(field) {
  const type = field.resolvedType?.name ?? SCALAR_TYPES[field.type] ?? 'number';
  const head = `${formatComment(field, '  ')}  readonly ${field.name}`;
  if (field.map) return `${head}: Readonly<Record<string, ${type}>>;\n`;
  if (field.repeated) return `${head}: readonly ${type}[];\n`;
  // An unset member of a oneof is absent, an unset message is null, and an unset scalar has its default value.
  if (field.partOf) return `${head}?: ${type};\n`;
  return field.resolvedType instanceof Type ? `${head}?: ${type} | null;\n` : `${head}: ${type};\n`;
}

function formatComment({ comment }, indent) {
  if (!comment) return '';
  return `${indent}/** ${comment.replaceAll('*/', '*\\/').replaceAll('\n', `\n${indent} * `)} */\n`;
}
