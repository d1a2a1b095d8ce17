/** A rolling upgrade from the release before the latest. */
import { THIRD_RELEASE } from '../../testkit/released-build.js';
import { testUpgradeFrom } from './upgrade-from.js';

testUpgradeFrom(THIRD_RELEASE, 6);
