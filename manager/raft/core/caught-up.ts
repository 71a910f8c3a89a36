/** A learner that is at most this many entries behind is always promoted, however short the log is. */
const CAUGHT_UP_ENTRIES = 16;
/** etcd's criterion: promote a learner when it has 90% of the log. */
const CAUGHT_UP_RATIO = 0.9;
const CAUGHT_UP_MAX_ENTRIES = 1_000;

/** Reports whether a learner that has replicated the log up to `match` can become a voter. */
export function hasCaughtUp(match: number, lastIndex: number): boolean {
  const missing = lastIndex - match;
  if (missing <= CAUGHT_UP_ENTRIES) return true;
  return missing <= CAUGHT_UP_MAX_ENTRIES && match >= CAUGHT_UP_RATIO * lastIndex;
}
