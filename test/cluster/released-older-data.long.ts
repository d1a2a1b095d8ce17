/** Opens the large data directories that released-data.long.ts leaves out. */
import { archives, isOlderStoppedCopy, testArchives } from './released/large-data.js';

testArchives(archives.filter(isOlderStoppedCopy));
