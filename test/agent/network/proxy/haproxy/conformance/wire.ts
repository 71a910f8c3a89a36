// The interface that clients and tasks share. Real HTTP libraries refuse to send the faults that the suite needs.

import type { Socket } from 'node:net';

/** Header fields in order. Start lines are written as the pseudo-headers of HTTP/2. Strings are Latin-1. */
export type Fields = readonly (readonly [name: string, value: string])[];

/** A request or response as it has arrived so far. */
export class Message {
  fields: Fields = [];
  readonly interim: Fields[] = [];
  body = '';
  /** `refused` means that the peer declared the request unprocessed (RFC 9113, 8.7). */
  state: 'open' | 'complete' | 'aborted' | 'refused' = 'open';
  /** Whether the peer closed the connection or reset the stream. */
  isClosed = false;

  get(name: string): string | undefined {
    return fieldOf(this.fields, name);
  }

  close(state: 'aborted' | 'refused' = 'aborted'): void {
    if (this.state === 'open') this.state = state;
    this.isClosed = true;
  }
}

/** One side of a request and its response. */
export interface Exchange {
  readonly received: Message;
  /** A message with a body and without `content-length` is sent in chunks or frames. */
  head(fields: Fields, hasBody: boolean): void;
  /** Sends only the first half of the header section. */
  partialHead(fields: Fields): void;
  data(text: string): void;
  end(): void;
  /** Sends bytes that violate the protocol's framing. */
  garbage(): void;
  /** Resets the stream, or closes the connection if the protocol has no streams. */
  cancel(): void;
  readonly socket: Socket;
}

export interface Connection {
  /** Starts a request. Only clients call this. */
  open(): Exchange;
}

/** A connection of a task has `onRequest`. `onChange` is called after any message has changed. */
export type Listeners = Readonly<{ onChange(): void; onRequest?(exchange: Exchange): void }>;

export function fieldOf(fields: Fields, name: string): string | undefined {
  return fields.find(([each]) => each === name)?.[1];
}
