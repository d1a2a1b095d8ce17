/** A rolling upgrade from the latest release. */
import { FOURTH_RELEASE } from '../../testkit/released-build.js';
import { testUpgradeFrom } from './upgrade-from.js';

testUpgradeFrom(FOURTH_RELEASE, 7);
