import { h } from 'preact';
import { rowName, type TaskRow, taskLevel } from '../../shared/dashboard/tasks.ts';
import { searchTextsOf } from '../addresses.ts';
import type { EventRow } from '../events.ts';
import { type Cluster, delaysOf, type ServiceRow, shownTask } from '../model.ts';
import { Age, Replicas, StatusDot, Time } from './parts.ts';

/** Renders a service row on two lines, so that a failure reason can use the full width. */
export function drawService(service: ServiceRow) {
  const { level, name, image, addresses, ports, running, expected, reason } = service;
  const note = reason || delaysOf(service)[0];
  return h(
    'div',
    { class: 'cells service' },
    h(StatusDot, { level }),
    h(
      'span',
      { class: 'two' },
      h('span', { class: 'name' }, name),
      h(
        'span',
        { class: reason === '' ? 'quiet' : 'reason bad', title: note || image },
        note || [...addresses.map(({ text }) => text), image, ...ports].join(' · '),
      ),
    ),
    h(Replicas, { running, wanted: expected, level }),
  );
}

export function drawEvent({ atMs, kind, text }: EventRow) {
  return h(
    'div',
    { class: 'cells event' },
    h(Time, { atMs }),
    h('span', { class: `kind ${kind}` }, kind),
    h('span', { class: 'reason', title: text }, text),
  );
}

export function drawTask(stored: TaskRow, cluster: Cluster, isOnNode = false) {
  const { nameOf } = cluster;
  const task = shownTask(stored, cluster);
  const { state, nodeId, reason, atMs } = task;
  const node = nodeId === '' ? 'unassigned' : (nameOf(nodeId) ?? nodeId.slice(0, 12));
  return h(
    'div',
    { class: isOnNode ? 'cells task of-node' : 'cells task' },
    h(StatusDot, { level: taskLevel(task) }),
    h('span', { class: 'name' }, rowName(task, nameOf)),
    h('span', { class: 'state' }, state),
    !isOnNode && h('span', { class: 'where' }, node),
    h('span', { class: 'reason', title: reason }, reason),
    h(Age, { atMs }),
  );
}

/** Returns the strings by which a search finds a service. */
export function serviceTexts({ name, image, addresses }: ServiceRow): string[] {
  return [name, image, ...searchTextsOf(addresses)];
}
