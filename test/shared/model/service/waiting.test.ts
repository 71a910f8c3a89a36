import test from 'ava';
import { hasPromotionHint, promotionHint } from '../../../../shared/model/service/waiting.ts';

test('hasPromotionHint() also recognizes the message of an older manager', (t) => {
  const older = 'use "shoal service promote web" to update the rest, or "shoal service abort web"';
  for (const hint of [promotionHint('web'), older])
    t.true(hasPromotionHint(`1 of 2 tasks are updated: ${hint}`, 'web'));
  t.false(hasPromotionHint('update paused by request: use "shoal rollout resume web"', 'web'));
});
