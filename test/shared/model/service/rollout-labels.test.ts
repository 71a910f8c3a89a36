import test from 'ava';
import {
  canaryRulesOf,
  preStopOf,
  rolloutErrors,
  rolloutOf,
} from '../../../../shared/model/service/rollout-labels.ts';

const label = (key: string, value: string) => ({ [`shoal.${key}`]: value });

const routed = (key: string, value: string) => ({
  'shoal.http.host': 'a.test',
  'shoal.update-canary-analysis': '1m',
  ...label(`update-canary-${key}`, value),
});

for (const [labels, wrong] of [
  [{}, undefined],
  [{ 'update.canary': 'red', 'shoal.pool-host': 'x' }, undefined],
  [label('update-deadline', ' 10m '), undefined],
  [label('update-deadline', '100ms'), /shoal.update-deadline "100ms" is not valid: use a duration/],
  [label('update-deadline', 'never'), /use a duration from 1s to 24h/],
  [label('update-canary', '0'), undefined],
  [label('update-canary', '-1'), /use a number of tasks/],
  [label('update-canry', '1'), /did you mean shoal.update-canary\?/],
  [label('update-x', '1'), /use shoal.update-deadline or shoal.update-canary/],
  [routed('share', '0.1%'), undefined],
  [routed('share', '0.5'), /use a percentage from 0.1% to 99%/],
  [routed('share', '100%'), /use a percentage/],
  [routed('share', 'NaN%'), /use a percentage/],
  [routed('error-tolerance', '0%'), undefined],
  [routed('latency-tolerance', '10%'), /from 25%/],
  [routed('min-requests', '1e3'), /use a number of requests/],
  [routed('inconclusive', 'wait'), /use pause, promote or rollback/],
  [label('update-canary-share', '5%'), /requires an HTTP route/],
  [label('update-canary-min-requests', '5'), /requires shoal.update-canary-analysis/],
  [label('pre-stop', ''), /shoal.pre-stop is not valid/],
  [label('pre-stop', '[]'), /shoal.pre-stop is not valid/],
] as const) {
  test(`rolloutErrors(): ${JSON.stringify(labels)}`, (t) => {
    const errors = rolloutErrors(labels as Record<string, string>);
    if (wrong === undefined) t.deepEqual(errors, []);
    else t.regex(errors.join(), wrong);
  });
}

test('rolloutOf() reads the rollout labels and returns defaults without them', (t) => {
  t.deepEqual(rolloutOf({}), { deadlineMs: undefined, canary: 0 });
  const labels = { ...label('update-deadline', '90s'), ...label('update-canary', '2') };
  t.deepEqual(rolloutOf(labels), { deadlineMs: 90_000, canary: 2 });
});

test('a canary share or analysis implies one canary task, unless the canary is turned off', (t) => {
  const share = label('update-canary-share', '2.5%');
  t.is(rolloutOf(share).canary, 1);
  t.deepEqual(canaryRulesOf(share), { share: 0.025, analysis: undefined });
  t.is(canaryRulesOf({ ...share, ...label('update-canary', '0') }), undefined);
  t.is(canaryRulesOf(label('update-canary', '1')), undefined);
});

for (const [text, command] of [
  ['nginx -s quit; sleep 1', ['/bin/sh', '-c', 'nginx -s quit; sleep 1']],
  ['["/bin/quit", "--now"]', ['/bin/quit', '--now']],
  ['[ -f /tmp/x ] && rm /tmp/x', ['/bin/sh', '-c', '[ -f /tmp/x ] && rm /tmp/x']],
  ['["", "x"]', undefined],
  [undefined, undefined],
] as const) {
  test(`preStopOf(): ${text}`, (t) => {
    t.deepEqual(preStopOf(text === undefined ? {} : label('pre-stop', text)), command);
  });
}
