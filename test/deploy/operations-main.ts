/**
 * Runs one scenario of operations-steps.ts. The tests start this program in namespaces of its own.
 */
import { findCommand, PAGE, parseSections } from './operations-page.js';
import { Site } from './operations-site.js';
import { SCENARIOS } from './operations-steps.js';

const sections = parseSections(PAGE);
const site = new Site();
for (const step of SCENARIOS[process.argv[2]!]!) await step.run(site, findCommand(sections, step));
process.exit(0);
