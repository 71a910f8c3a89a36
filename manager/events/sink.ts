import type { CloudEvent } from './cloud-event.ts';
import type { SinkSettings } from './settings.ts';

/** A destination for events. Only one batch is in flight at a time. */
export interface Sink {
  /** Resolves once all events are acknowledged. After an error or abort, the caller resends the whole batch. */
  send(events: readonly CloudEvent[], signal: AbortSignal): Promise<void>;
  close(): void;
}

/** Creates a sink. It connects on the first batch and reconnects after each error. */
export type OpenSink = (settings: SinkSettings) => Sink;
