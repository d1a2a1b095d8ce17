// Detects a Node.js version or an operating system that Talus does not run on.
// This file, talus.js and prepare.js must parse on old versions of Node.js, so they use no recent syntax.
const { engines } = require('../package.json');

const SERVER_COMMANDS = ['start', 'node', 'pm', 'init', 'join'];

/** Returns the reason why the command line `args` cannot run on this runtime, or undefined if it can. */
function unsupportedRuntime(version, platform, args) {
  const minimumVersion = engines.node.replace('>=', '');
  if (version.localeCompare(minimumVersion, 'en', { numeric: true }) < 0)
    return `Node.js ${minimumVersion} or later is required, but this is Node.js ${version} (${process.execPath})`;
  const hasSubcommand = ['node', 'pm'].includes(args[0]) && /^[a-z]/.test(args[1] || '');
  const startsServer = SERVER_COMMANDS.includes(args[0]) && !hasSubcommand && !args.includes('--help');
  if (platform === 'win32' && startsServer) return 'servers do not run on Windows; use WSL 2 or a container';
  return undefined;
}

module.exports = { unsupportedRuntime };
