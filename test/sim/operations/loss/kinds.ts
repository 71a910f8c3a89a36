// The kinds of mounts, restart policies and placement rules that Shoal accepts. They come from the product's own lists and types.
import { MOUNT_TYPES } from '../../../../manager/api/control/validation/mounts.ts';
import { RESTART_CONDITIONS } from '../../../../manager/api/control/validation/update-config.ts';
import {
  PLACEMENT_ORDERS,
  placementOf,
  VOLUME_POLICIES,
} from '../../../../manager/model/services/placement-labels.ts';
import {
  Mount,
  Placement,
  Resources,
  RestartPolicy,
  type ServiceSpec,
  VolumeOptions,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { PLACE_PREFIX, PLACE_VOLUME_LABEL } from '../../../../shared/labels/names.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { parseConstraints, SUBJECT_KINDS } from '../../../../shared/model/service/constraint.ts';
import {
  type PartitionPolicy,
  partitionPolicyOf,
} from '../../../../shared/model/service/partition.ts';

// These two exist only as types, so the type check requires a new member here.
const MODES: Record<NonNullable<ServiceSpec['mode']>['$case'], true> = {
  replicated: true,
  global: true,
  replicatedJob: true,
  globalJob: true,
};
const PARTITIONS: Record<PartitionPolicy['kind'], true> = {
  keep: true,
  'stop-after': true,
  'replace-after': true,
};

const named = (subject: string, names: readonly string[]) =>
  names.map((one) => `${subject} ${one}`);
const RULES = Object.keys(placementOf({ [PLACE_VOLUME_LABEL]: 'prefer' }) ?? {});

export const ALL_KINDS: readonly string[] = [
  ...named('mode', Object.keys(MODES)),
  ...named('mount type', MOUNT_TYPES),
  ...named('mount', Object.keys(Mount.create())),
  ...named('volume', Object.keys(VolumeOptions.create())),
  ...named('restart condition', RESTART_CONDITIONS),
  ...named('restart', Object.keys(RestartPolicy.create())),
  ...named('partition', Object.keys(PARTITIONS)),
  ...named('placement', Object.keys(Placement.create())),
  // PIDs can only be limited.
  ...named(
    'reservation',
    Object.keys(Resources.create()).filter((key) => key !== 'pids'),
  ),
  ...named('constraint', SUBJECT_KINDS),
  ...named('rule', RULES),
  ...named('order', PLACEMENT_ORDERS),
  ...named('policy', VOLUME_POLICIES),
];

/** Returns the members of `ALL_KINDS` that a spec uses. */
export function kindsOf({ mode, labels, task }: ServiceSpec): string[] {
  const { container, restart, placement, resources } = task ?? {};
  const rules = placementOf(labels);
  const constraints = parseConstraints(placement?.constraints ?? []);
  return [
    `mode ${mode?.$case}`,
    ...(container?.mounts ?? []).flatMap((mount) => [
      `mount type ${mount.type}`,
      ...named('mount', fieldsOf(mount, Mount.create())),
      ...named('volume', fieldsOf(mount.volume, VolumeOptions.create())),
    ]),
    `restart condition ${restart?.condition}`,
    ...named('restart', fieldsOf(restart, RestartPolicy.create())),
    `partition ${partitionPolicyOf(labels).kind}`,
    ...named('placement', fieldsOf(placement, Placement.create())),
    ...named('reservation', fieldsOf(resources?.reservations, Resources.create())),
    ...constraints.map(({ subject }) => `constraint ${subject.kind}`),
    ...named(
      'rule',
      RULES.filter((rule) => `${PLACE_PREFIX}${rule}` in labels),
    ),
    ...(rules ? [`order ${rules.order}`, `policy ${rules.volume}`] : []),
  ];
}

/** Returns the names of the fields that differ from their defaults. */
function fieldsOf<T extends object>(value: T | undefined, defaults: T): string[] {
  const keys = Object.keys(value ?? {}) as (keyof T & string)[];
  return keys.filter((key) => !sameValue(value?.[key], defaults[key]));
}
