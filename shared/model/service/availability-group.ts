import { AVAILABILITY_GROUP_LABEL } from '../../labels/names.ts';

/** Returns why a value cannot be the name of an availability group, or undefined if it can. */
export function groupNameProblem(name: unknown): string | undefined {
  if (typeof name === 'string' && /^[\w.-]{1,128}$/.test(name)) return undefined;
  return `${JSON.stringify(name)} is not valid: use a name of at most 128 letters, digits, dots, hyphens and underscores`;
}

/** Returns an error message for each reason why a service cannot be in the availability group that its labels name. */
export function availabilityGroupErrors(
  labels: Readonly<Record<string, string>>,
  isJob: boolean,
): string[] {
  const name = labels[AVAILABILITY_GROUP_LABEL];
  if (name === undefined) return [];
  const problem = isJob
    ? 'does not apply to a job, whose tasks are meant to exit: remove the job from the group'
    : groupNameProblem(name);
  return problem === undefined ? [] : [`${AVAILABILITY_GROUP_LABEL} ${problem}`];
}
