import test from 'ava';
import {
  preStopOf,
  rolloutErrors,
  rolloutOf,
} from '../../../../shared/model/service/rollout-labels.ts';

const label = (key: string, value: string) => ({ [`shoal.${key}`]: value });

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
