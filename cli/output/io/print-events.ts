import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import type { EventJson } from '../../../shared/docker/api/engine.ts';
import { printable } from '../../../shared/text/text.ts';
import { printBatch } from './output.ts';

/** Prints a response of `GET /events`, with one line for each event. */
export async function printEvents(input: Readable, format: 'table' | 'json'): Promise<void> {
  for await (const line of createInterface({ input }))
    await printBatch([printable(format === 'json' ? line : eventLine(JSON.parse(line)))]);
}

function eventLine({ Type, Action, Actor, timeNano }: EventJson): string {
  const { name = Actor.ID, ...others } = Actor.Attributes ?? {};
  const attributes = Object.entries(others).map(([key, value]) => `${key}=${value}`);
  const time = new Date(timeNano / 1e6).toISOString();
  return `${time} ${Type} ${Action} ${name}${attributes.length > 0 ? ` (${attributes.join(', ')})` : ''}`;
}
