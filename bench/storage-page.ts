/** The figures of bench/README.md that `npm run bench:storage`, `everyday`, `idioms` and the soak have left: `node dist/bench/storage-page.js`. */
import { join } from 'node:path';
import { packageRoot } from '../src/rpc/grpc/package-root.js';
import { writeStats } from './figures.js';

writeStats(join(packageRoot(), 'bench', 'README.md'));
