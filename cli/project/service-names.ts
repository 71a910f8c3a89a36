// Converts between the name of a service in the cluster, such as `shop_web`, and its name in the Compose file.

import type { ServiceJson } from '../../shared/docker/api/swarm.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { validServiceKey } from '../../shared/project/compose/service-keys.ts';

type Named = Pick<ServiceJson, 'Spec'>;

/** Returns the name of a service without the prefix of its stack. */
export function shortName(name: string, stack: string): string {
  return name.startsWith(`${stack}_`) ? name.slice(stack.length + 1) : name;
}

export function membersOf<T extends Named>(services: readonly T[], stack: string): T[] {
  return services.filter(({ Spec }) => Spec.Labels?.[STACK_LABEL] === stack);
}

/** Returns the service of a stack that has the given full name, or else the given name in the Compose file. */
export function memberNamed<T extends Named>(
  services: readonly T[],
  stack: string,
  name: string,
): T | undefined {
  const members = membersOf(services, stack);
  const named = (full: string) => members.find(({ Spec }) => Spec.Name === full);
  return named(name) ?? named(`${stack}_${validServiceKey(name)}`);
}

/**
 * Converts a task reference with a name from the Compose file, such as `web.2`, to one with the service's full name.
 * Returns undefined if it names no service of the stack. The name in the file can contain dots.
 */
export function fullReference(
  services: readonly Named[],
  stack: string,
  text: string,
): string | undefined {
  const parts = text.split('.');
  for (let count = parts.length; count > 0; count--) {
    const member = memberNamed(services, stack, parts.slice(0, count).join('.'));
    if (member !== undefined) return [member.Spec.Name, ...parts.slice(count)].join('.');
  }
  return undefined;
}
