import { BLOCKER_STORIES } from './blockers.ts';
import { DNS_STORIES } from './dns.ts';
import { GROUP_STORIES } from './groups.ts';
import { HANDOVER_STORIES } from './handovers.ts';
import { MEMBER_STORIES } from './members.ts';
import { OVERRIDE_STORIES } from './overrides.ts';
import { PROBLEM_STORIES } from './problems.ts';
import { STOP_STORIES } from './stops.ts';
import { WRITER_STORIES } from './writers.ts';

export const STORIES = {
  ...MEMBER_STORIES,
  ...GROUP_STORIES,
  ...STOP_STORIES,
  ...OVERRIDE_STORIES,
  ...BLOCKER_STORIES,
  ...HANDOVER_STORIES,
  ...WRITER_STORIES,
  ...PROBLEM_STORIES,
  ...DNS_STORIES,
};
