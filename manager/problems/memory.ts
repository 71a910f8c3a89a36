// The rules about low memory and OOM kills.
import { formatBinarySize } from '../../shared/docker/size.ts';
import type { MemoryUser, Node, OomKills, Service } from '../../shared/gen/shoal/v1/objects.ts';
import { OOM_KILLS_REPORTED_MS } from '../../shared/model/node/oom-kills.ts';
import { memoryBytesOf } from '../../shared/model/node/size.ts';
import { displayName } from '../model/find.ts';
import { isDown } from '../model/nodes/node-state.ts';
import { type Facts, type Finding, UNCHANGED } from './finding.ts';

const MAX_NAMES = 3;

export function memoryLow({ description }: Node): Finding {
  if (!description?.memory?.isLow) return {};
  const size = formatBinarySize(memoryBytesOf(description));
  return {
    cause: `the node's ${size} of memory are nearly used up, so the kernel may soon kill a process`,
    unscopedCause: usersText('are', description.memory.largestUsers),
  };
}

/** Detects kills for which the node's memory was the cause. The victim need not be the service that used it up. */
export function nodeOutOfMemory(facts: Facts, { id, description }: Node): Finding {
  const kills = (description?.memory?.kills ?? []).filter(({ limitBytes }) => limitBytes === 0);
  const [last] = kills;
  if (last === undefined) {
    // A restart of shoald or of the host clears the node's list.
    const sinceMs = facts.active('node-out-of-memory', id)?.sinceMs;
    const untilMs = sinceMs === undefined ? 0 : facts.adjust(sinceMs) + OOM_KILLS_REPORTED_MS;
    return untilMs > facts.nowMs ? { ...UNCHANGED, recheckAtMs: untilMs } : {};
  }
  // The node may have been resized since the kill.
  const size = formatBinarySize(last.nodeBytes || memoryBytesOf(description));
  const victims = namesText(kills.map(({ name }) => name));
  return {
    cause: `the node's ${size} of memory ran out, and the kernel killed ${killsText(kills)}`,
    unscopedCause: [`The kernel chose ${victims}`, usersText('were', last.largestUsers)]
      .filter(Boolean)
      .join('. '),
  };
}

/** Detects kills at the memory limit that a service still has. */
export function memoryLimitReached({ view }: Facts, { id, spec }: Service): Finding {
  const limitBytes = spec?.task?.resources?.limits?.memoryBytes ?? 0;
  if (limitBytes === 0) return {};
  const killsOn = (node: Node) =>
    (node.description?.memory?.kills ?? []).filter(
      (one) => one.serviceId === id && one.limitBytes === limitBytes,
    );
  // The report of a node that is down never expires.
  const nodes = view.byKey('node', 'oomKills', id).filter((n) => !isDown(n) && killsOn(n).length);
  if (nodes.length === 0) return {};
  const names = namesText(nodes.map((node) => displayName('node', node)).sort());
  return {
    cause: `a task on ${names} reached its own memory limit of ${formatBinarySize(limitBytes)}, and the kernel killed ${killsText(nodes.flatMap(killsOn))}`,
  };
}

function killsText(kills: readonly OomKills[]): string {
  const count = kills.reduce((sum, one) => sum + one.count, 0);
  const last = new Date(Math.max(...kills.map(({ lastAtMs }) => lastAtMs)));
  const time = `at ${last.toISOString().slice(11, 16)} UTC`;
  return count === 1 ? `a process ${time}` : `${count} processes, the last ${time}`;
}

function namesText(names: readonly string[]): string {
  const more = names.length > MAX_NAMES ? ` and ${names.length - MAX_NAMES} more` : '';
  return names.slice(0, MAX_NAMES).join(', ') + more;
}

function usersText(verb: 'are' | 'were', users: readonly MemoryUser[]): string {
  const texts = users.map(
    ({ name, bytes, tasks }) =>
      `${name || 'the host, Shoal and builds'} (${formatBinarySize(bytes)}${tasks > 1 ? ` in ${tasks} tasks` : ''})`,
  );
  return texts.length === 0 ? '' : `The largest users ${verb} ${texts.join(', ')}`;
}
