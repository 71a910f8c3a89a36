import type { EventJson } from '../shared/docker/api/engine.ts';

export type EventRow = Readonly<{ key: string; atMs: number; kind: string; text: string }>;

export function eventRow({ Type, Action, Actor, time, timeNano }: EventJson): EventRow {
  const { name, message, ...rest } = Actor.Attributes ?? {};
  const changes = Object.keys(rest)
    .filter((key) => key.endsWith('.new'))
    .map((key) => key.slice(0, -'.new'.length))
    .map((key) => `${key} ${rest[`${key}.old`] || 'none'} → ${rest[`${key}.new`] || 'none'}`);
  const details = [...changes, ...(message ? [message] : [])].join(', ');
  const what = `${name || Actor.ID.slice(0, 12)} ${DONE[Action] ?? Action}`;
  return {
    key: `${timeNano}-${Actor.ID}`,
    atMs: time * 1000,
    kind: Type,
    text: details === '' ? what : `${what}: ${details}`,
  };
}

const DONE: Readonly<Record<string, string>> = {
  create: 'created',
  update: 'updated',
  remove: 'removed',
  scale: 'scaled',
};
