/** Wraps Node's `parseArgs` so that `--help` lists the options with their defaults. */
import { type ParseArgsConfig, parseArgs as parse } from 'node:util';

export function parseArgs<Config extends ParseArgsConfig>(config: Config): ReturnType<typeof parse<Config>> {
  const { args = [], options = {} } = config;
  if (args.includes('--help')) {
    for (const [name, { type, default: fallback }] of Object.entries(options))
      console.log(`--${name}${type === 'boolean' ? '' : ` ${fallback ?? '...'}`}`);
    process.exit(0);
  }
  return parse(config);
}

export function isUsageError(error: unknown): error is Error {
  return error instanceof TypeError && 'code' in error && /^ERR_PARSE_ARGS_/.test(String(error.code));
}
