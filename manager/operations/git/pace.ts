// Decides how often the leader polls each followed branch.

import type { GitSource } from '../../../shared/gen/shoal/v1/objects.ts';
import { parseGitAddress } from '../../../shared/git/address.ts';

const INTERVAL_MS = { active: 3_000, idle: 30_000 };
/** A repository is active for this long after one of its followed commits has changed its state. */
const ACTIVE_MS = 3_600_000;
/**
 * The fast polls of all stacks together are at least this far apart. GitHub recommends at most 15 reads of a repository per
 * second, GitLab allows 600 per minute over SSH, and Bitbucket 60,000 requests per hour, of which a poll needs three.
 */
const SPACING_MS = 1_000;
/** A server that was unreachable may limit the rate of connections, so it gets no fast polls for this long. */
const CAUTION_MS = 600_000;

export type Branch = Readonly<{
  source: GitSource;
  /** The time since a poll of this leader has last failed to reach the server. */
  sinceOutageMs: number;
}>;

/** Returns the time between the starts of two polls, by stack. A paused stack has no entry. */
export function pollIntervals(branches: readonly Branch[], nowMs: number): Map<string, number> {
  const polled = branches.map(({ source }) => source).filter(({ paused }) => paused === '');
  const active = new Set(
    polled
      .filter(({ commit }) => commit && Math.abs(nowMs - commit.sinceMs) < ACTIVE_MS)
      .map(urlOf),
  );
  const cautious = new Set(
    branches.filter((one) => one.sinceOutageMs < CAUTION_MS).map(({ source }) => hostOf(source)),
  );
  const isFast = (source: GitSource) =>
    active.has(urlOf(source)) &&
    // Providers ban an address after repeated failures to authenticate.
    source.accessFailure === undefined &&
    // A newer commit would wait for the attempt anyway.
    !source.commit?.attempt &&
    !cautious.has(hostOf(source));
  const fast = new Set(polled.filter(isFast));
  const fastMs = Math.min(INTERVAL_MS.idle, Math.max(INTERVAL_MS.active, fast.size * SPACING_MS));
  return new Map(polled.map((one) => [one.id, fast.has(one) ? fastMs : INTERVAL_MS.idle]));
}

const urlOf = ({ settings }: GitSource) => settings?.url ?? '';

const hostOf = (source: GitSource) => parseGitAddress(urlOf(source)).host;
