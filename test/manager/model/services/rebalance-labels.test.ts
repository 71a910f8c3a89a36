import test from 'ava';
import {
  rebalanceErrors,
  rebalancePolicyOf,
} from '../../../../manager/model/services/rebalance-labels.ts';

const AFTER = 'shoal.rebalance-after';
const BUDGET = 'shoal.rebalance-budget';

for (const [labels, wrong] of [
  [{}, undefined],
  [{ [AFTER]: ' 5m ', [BUDGET]: '3' }, undefined],
  [{ [AFTER]: '1s' }, /rebalance-after "1s" is not valid: use a duration from 5s to 24h/],
  [{ [AFTER]: 'soon' }, /for example 5m/],
  [{ [AFTER]: '5m', [BUDGET]: '0' }, /use a number of tasks per hour from 1 to 1000/],
  [{ [BUDGET]: '3' }, /rebalance-budget needs shoal\.rebalance-after/],
  [{ 'shoal.rebalance-aftr': '5m' }, /did you mean shoal\.rebalance-after\?/],
  [{ 'shoal.rebalance-x': '5m' }, /use shoal\.rebalance-after or shoal\.rebalance-budget/],
] as const) {
  test(`rebalanceErrors(): ${JSON.stringify(labels)}`, (t) => {
    const errors = rebalanceErrors(labels as Record<string, string>);
    if (wrong === undefined) t.deepEqual(errors, []);
    else t.regex(errors.join(), wrong);
  });
}

test('rebalancePolicyOf() parses the policy from labels', (t) => {
  t.is(rebalancePolicyOf({}), undefined);
  t.deepEqual(rebalancePolicyOf({ [AFTER]: '5m' }), { afterMs: 300_000, budget: 10 });
  t.deepEqual(rebalancePolicyOf({ [AFTER]: '5m', [BUDGET]: '2' }), { afterMs: 300_000, budget: 2 });
});

test('never is a valid value that sets no policy', (t) => {
  t.deepEqual(rebalanceErrors({ [AFTER]: 'never' }), []);
  t.is(rebalancePolicyOf({ [AFTER]: 'never' }), undefined);
  t.regex(rebalanceErrors({ [AFTER]: '5m', [BUDGET]: 'never' }).join(), /is not valid/);
});
