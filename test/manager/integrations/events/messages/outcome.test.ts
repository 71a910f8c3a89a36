import test from 'ava';
import { httpOutcome } from '../../../../../manager/integrations/events/messages/outcome.ts';
import fc from '../../../../support/properties.ts';

const EXHAUSTED = { 'x-ratelimit-remaining': '0', 'x-ratelimit-reset-after': '1.5' };

for (const [service, status, text, headers, kind, waitMs] of [
  ['slack', 200, 'ok', {}, 'sent', 0],
  ['slack', 200, '<html>', {}, 'rejected', 0],
  ['slack', 302, '', { location: 'https://a.example' }, 'refused', 0],
  ['slack', 400, 'invalid_payload', {}, 'rejected', 0],
  ['slack', 403, 'action_prohibited', {}, 'refused', 0],
  ['slack', 410, 'channel_is_archived', {}, 'refused', 0],
  ['slack', 429, 'rate_limited', { 'retry-after': '30' }, 'retry', 30_000],
  ['slack', 500, 'rollup_error', {}, 'retry', 0],
  ['discord', 200, '{"id": "1"}', EXHAUSTED, 'sent', 1_500],
  ['discord', 200, '{"id": "1"}', { ...EXHAUSTED, 'x-ratelimit-remaining': '4' }, 'sent', 0],
  ['discord', 401, '{"message": "Invalid Webhook Token"}', {}, 'refused', 0],
  ['discord', 404, '{"message": "Unknown Webhook"}', {}, 'refused', 0],
  ['discord', 429, '{"retry_after": 64.5}', {}, 'retry', 64_500],
  ['discord', 429, '', { 'retry-after': '0.25' }, 'retry', 250],
  ['ntfy', 404, '404 page not found', {}, 'refused', 0],
  ['ntfy', 413, '{"error": "JSON body too large"}', {}, 'rejected', 0],
  ['ntfy', 503, '', { 'retry-after': 'Thu, 01 Jan 1970 00:02:00 GMT' }, 'retry', 120_000],
  ['heartbeat', 200, 'OK', {}, 'sent', 0],
  ['heartbeat', 200, '{"ok":true}', {}, 'sent', 0],
  ['heartbeat', 202, '', {}, 'sent', 0],
  ['heartbeat', 200, 'OK (not found)', {}, 'rejected', 0],
  ['heartbeat', 200, 'OK (rate limited)', {}, 'rejected', 0],
  ['heartbeat', 200, '<!DOCTYPE html>', {}, 'rejected', 0],
  ['heartbeat', 404, '{"ok":false,"msg":"Monitor not found"}', {}, 'refused', 0],
] as const) {
  test(`${service}: ${status} ${text} ${JSON.stringify(headers)} means ${kind}`, (t) => {
    const outcome = httpOutcome(service, { status, text, headers }, 0);
    t.like(outcome, { kind, waitMs });
    t.is(outcome.error === '', kind === 'sent');
  });
}

test('httpOutcome() returns a bounded pause for any response', (t) => {
  const value = fc.oneof(fc.string(), fc.double().map(String));
  const text = fc.oneof(
    fc.json(),
    value.map((seconds) => `{"retry_after": ${seconds}}`),
  );
  fc.assert(
    fc.property(value, value, text, (retry, reset, body) => {
      const headers = { ...EXHAUSTED, 'retry-after': retry, 'x-ratelimit-reset-after': reset };
      const { waitMs = -1 } = httpOutcome('discord', { status: 429, text: body, headers }, 0);
      t.true(waitMs >= 0 && waitMs <= 86_400_000);
    }),
  );
});
