import type { Service, Task } from '../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { isWanted } from '../../shared/model/service/task-state.ts';
import { isDown } from '../model/nodes/node-state.ts';
import { isRunning } from '../model/services/releases.ts';
import { labelFilterKey } from '../store/indexes.ts';
import type { ReadView } from '../store/types.ts';
import { type Finding, UNCHANGED } from './finding.ts';

const MAX_NAMES = 10;

/** Detects a name that the current tasks of a service keep asking for, and that does not resolve. */
export function nameNotFound(view: ReadView, service: Service, tasks: readonly Task[]): Finding {
  const reports = [...new Set(tasks.map(({ nodeId }) => nodeId))]
    .flatMap((id) => view.get('node', id) ?? [])
    .flatMap((node) => (isDown(node) ? [] : (node.description?.failedLookups ?? [])))
    .filter(({ serviceId }) => serviceId === service.id)
    .filter(({ specVersion }) =>
      tasks.some((task) => task.specVersion === specVersion && isWanted(task.desiredState)),
    );
  if (reports.length === 0) return {};
  const stack = service.spec?.labels[STACK_LABEL] ?? '';
  const isIncomplete = view
    .byKey('release', 'stack', stack)
    .some(
      (one) =>
        isRunning(one) && one.services.some(({ action, applied }) => action !== 'keep' && !applied),
    );
  if (isIncomplete) return UNCHANGED;
  // The services of other stacks can be outside the scope of the reader.
  const members = view.byKey('service', 'label', labelFilterKey(`${STACK_LABEL}=${stack}`));
  const networks = new Set(service.spec?.task?.networks.map(({ target }) => target));
  const isShared = (target: string) => networks.has(target);
  const existing = new Set(members.flatMap((one) => aliasesOf(one, isShared)));
  const missing = [...new Set(reports.map(({ name }) => name))]
    .filter((name) => !existing.has(name))
    .sort();
  if (missing.length === 0) return {};
  const asking = `its tasks keep looking up ${missing.map((name) => `"${name}"`).join(' and ')}`;
  const unreachable = members.find((one) =>
    aliasesOf(one, () => true).some((name) => missing.includes(name)),
  );
  if (unreachable !== undefined) {
    const other = unreachable.spec?.name;
    return {
      cause: `${asking}, but share no network on which ${other} has that name`,
      remedy: `add ${service.spec?.name} to a network of ${other}, and deploy again`,
    };
  }
  const names = [...existing].sort();
  const more = names.length > MAX_NAMES ? ` and ${names.length - MAX_NAMES} more` : '';
  const list =
    names.length > 0 ? `. The stack has ${names.slice(0, MAX_NAMES).join(', ')}${more}` : '';
  return { cause: `${asking}, which no service on their networks has${list}` };
}

function aliasesOf({ spec }: Service, isOn: (networkId: string) => boolean): string[] {
  return (spec?.task?.networks ?? [])
    .flatMap(({ target, aliases }) => (isOn(target) ? aliases : []))
    .map((alias) => alias.toLowerCase());
}
