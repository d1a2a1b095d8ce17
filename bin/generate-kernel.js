// Assembles the vector kernel, and writes its bytes into a TypeScript module.
const { mkdirSync, readFileSync, writeFileSync } = require('node:fs');
const { join } = require('node:path');
const loadWabt = require('wabt');

const directory = join(__dirname, '..', 'src', 'search', 'vectors');

void loadWabt().then((wabt) => {
  const kernel = wabt.parseWat('kernel.wat', readFileSync(join(directory, 'kernel.wat'), 'utf8'));
  kernel.validate();
  const base64 = Buffer.from(kernel.toBinary({}).buffer).toString('base64');
  const header = '/** Generated from kernel.wat by bin/generate-kernel.js. Do not edit. */';
  mkdirSync(join(directory, 'generated'), { recursive: true });
  writeFileSync(
    join(directory, 'generated', 'kernel-bytes.ts'),
    `${header}\nexport const KERNEL_BYTES = Buffer.from('${base64}', 'base64');\n`,
  );
});
