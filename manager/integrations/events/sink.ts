import type { CloudEvent } from './cloud-event.ts';
import type { Message } from './messages/message.ts';
import type { Outcome } from './messages/outcome.ts';
import type { AlertSinkSettings, SinkSettings } from './settings.ts';

/** A destination for events. Only one batch is in flight at a time. */
export interface Sink {
  /** Resolves once all events are acknowledged. After an error or abort, the caller resends the whole batch. */
  send(events: readonly CloudEvent[], signal: AbortSignal): Promise<void>;
  close(): void;
}

/** Creates a sink. It connects on the first batch and reconnects after each error. */
export type OpenSink = (settings: SinkSettings) => Sink;

/** Makes one attempt to send a message to an alert sink. Neither the outcome nor a rejection contains a secret. */
export type SendMessage = (
  settings: AlertSinkSettings,
  message: Message,
  signal: AbortSignal,
) => Promise<Outcome>;
