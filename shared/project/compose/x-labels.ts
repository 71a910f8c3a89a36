import { AVAILABILITY_GROUP_LABEL } from '../../labels/names.ts';
import { groupNameProblem } from '../../model/service/availability-group.ts';
import { isTree, PlaceError, type Tree } from './reader.ts';
import { labelsOfCompose } from './x-autoscale.ts';
import { canaryLabels } from './x-canary.ts';

const GROUP_KEY = 'x-availability-group';

/** Converts the `x-autoscale`, `x-availability-group`, `x-cron` and `x-canary` keys of a service or its `deploy` section to labels. */
export function labelsOfService(service: unknown): Readonly<Record<string, string>> {
  const tree = isTree(service) ? service : {};
  const deploy: Tree = isTree(tree.deploy) ? tree.deploy : {};
  const cron = tree['x-cron'] ?? deploy['x-cron'];
  return {
    ...labelsOfCompose({ services: { '': service } })[''],
    ...cronLabels(cron),
    ...canaryLabels(service),
    ...availabilityGroupLabels(service),
  };
}

/** Converts the `x-availability-group` key of a service or its `deploy` section to its label. */
export function availabilityGroupLabels(service: unknown): Readonly<Record<string, string>> {
  const tree = isTree(service) ? service : {};
  const given = tree[GROUP_KEY] ?? (isTree(tree.deploy) ? tree.deploy[GROUP_KEY] : undefined);
  if (given === undefined || given === null) return {};
  const name = typeof given === 'number' ? String(given) : given;
  const problem = groupNameProblem(name);
  if (problem !== undefined) throw new PlaceError(GROUP_KEY, problem);
  return { [AVAILABILITY_GROUP_LABEL]: String(name) };
}

/**
 * Converts `x-cron` to labels. It is a schedule such as `"0 3 * * *"`, or a mapping with `schedule` and the other
 * settings in `docs/guides/jobs.md`.
 */
function cronLabels(cron: unknown): Readonly<Record<string, string>> {
  if (cron === undefined || cron === null) return {};
  const settings = isTree(cron) ? cron : { schedule: cron };
  if (settings.schedule === undefined) {
    throw new PlaceError('x-cron', 'expected a schedule, for example "0 3 * * *"');
  }
  return Object.fromEntries(
    Object.entries(settings).map(([key, value]) => [
      `cron.${key.replaceAll('_', '-')}`,
      String(value),
    ]),
  );
}
