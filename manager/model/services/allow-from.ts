import { ShoalError } from '../../../shared/errors.ts';
import { ALLOW_FROM_LABEL, STACK_LABEL } from '../../../shared/labels/names.ts';

type Labels = Readonly<Record<string, string>>;

/**
 * Validates the `shoal.allow-from` label. Throws ShoalError `invalid-argument` if it is not a list of service names.
 */
export function checkAllowFrom(labels: Labels): void {
  const value = labels[ALLOW_FROM_LABEL];
  if (value === undefined) return;
  const invalid = namesIn(value).find((name) => !/^[a-zA-Z0-9][a-zA-Z0-9_.-]*$/.test(name));
  if (invalid === undefined) return;
  throw new ShoalError(
    'invalid-argument',
    `label ${ALLOW_FROM_LABEL}: ${JSON.stringify(invalid)} is not a valid service name: use a list like web,api`,
  );
}

/**
 * Returns the names of the services that can connect, or undefined if all can. Within a stack, names also match without
 * the stack prefix.
 */
export function allowedServices(service: Labels, network: Labels): string[] | undefined {
  const value = service[ALLOW_FROM_LABEL] ?? network[ALLOW_FROM_LABEL];
  if (value === undefined) return undefined;
  const stack = service[STACK_LABEL];
  const names = namesIn(value);
  return stack === undefined ? names : names.flatMap((name) => [name, `${stack}_${name}`]);
}

function namesIn(value: string): string[] {
  return value.split(',').map((name) => name.trim());
}
