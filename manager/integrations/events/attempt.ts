import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import type { Message } from './messages/message.ts';
import type { Outcome } from './messages/outcome.ts';
import type { AlertSinkSettings } from './settings.ts';
import type { SendMessage } from './sink.ts';

export type AttemptDeps = LeaderDeps & Readonly<{ sendMessage: SendMessage }>;

/** Shorter than the timeout of the call that requests a test message. */
const RESPONSE_TIMEOUT_MS = 20_000;

/** Sends one message to an alert sink, with a timeout and without retries. Never rejects. */
export function attempt(
  { clock, sendMessage }: AttemptDeps,
  settings: AlertSinkSettings,
  message: Message,
  signal: AbortSignal,
): Promise<Outcome> {
  const timeout = new AbortController();
  const timer = clock.after(RESPONSE_TIMEOUT_MS, () =>
    timeout.abort(
      new ShoalError('deadline-exceeded', `no response within ${RESPONSE_TIMEOUT_MS / 1000} s`),
    ),
  );
  return sendMessage(settings, message, AbortSignal.any([signal, timeout.signal]))
    .catch((error): Outcome => ({ kind: 'retry', error: messageOf(error) }))
    .finally(() => timer.cancel());
}
