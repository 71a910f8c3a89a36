import test from 'ava';
import { outcomeOf } from '../../../cli/maintenance/text.ts';
import type { MaintenanceNodeJson } from '../../../shared/docker/api/maintenance.ts';

const PLAN = {
  ID: 'p',
  Kind: 'upgrade',
  Message: 'h2: it failed',
  Version: '0.4.0',
  StartedAt: '',
  Scheduled: false,
};

function nodes(phases: readonly string[]): MaintenanceNodeJson[] {
  const common = { Manager: false, Version: '', FollowsPlans: true, NeedsReboot: false, Error: '' };
  return phases.map((Phase, i) => ({
    ...common,
    ID: `n${i}`,
    Hostname: `h${i + 1}`,
    Phase,
    Note: 'the node is down',
  }));
}

// biome-ignore format: one row per line
const ROWS: readonly (readonly [state: string, phases: string[], isSuccess?: boolean, text?: RegExp])[] = [
  ['running', ['done', 'installing']],
  ['cancelling', ['done', 'installing']],
  ['paused', ['done', 'verifying']],
  ['paused', ['done', 'downloaded'], false, /paused after 1 node: run .*resume/],
  ['stopped', ['done', 'failed'], false, /has stopped: h2: it failed\nfix the cause/],
  ['cancelled', ['done', 'cancelled'], false, /cancelled after 1 node$/],
  ['completed', ['done', 'skipped', 'done'], true, /^upgraded 2 nodes to 0\.4\.0\nskipped h2: the node is down$/],
  ['completed', ['skipped'], false, /^upgraded 0 nodes/],
];

for (const [State, phases, isSuccess, text] of ROWS) {
  test(`outcomeOf() handles a ${State} plan whose nodes are ${phases.join(', ')}`, (t) => {
    const outcome = outcomeOf({ ...PLAN, State }, nodes(phases));
    t.is(outcome?.isSuccess, isSuccess);
    t.regex(outcome?.text ?? '', text ?? /^$/);
  });
}
