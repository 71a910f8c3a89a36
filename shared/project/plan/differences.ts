// Lists the parts in which two versions of a service differ.

import {
  BINDS_LABEL,
  BUILD_INPUTS_LABEL,
  HTTP_PREFIX,
  IMAGE_PULLED_AT_LABEL,
  STACK_IMAGE_LABEL,
  STACK_MEANING_LABEL,
} from '../../labels/names.ts';
import { sameValue } from '../../model/equal.ts';
import { routeAddresses, routeSecrets, routesOf } from '../../model/http/routes.ts';
import { isShipmentName, withoutVersion } from '../../model/secret/versions.ts';
import type { Difference } from './findings.ts';
import { placeOf } from './places.ts';
import type { FileView, ServiceView } from './service-view.ts';
import { imageText, portText, storageText } from './terms.ts';

/** A part of a service that can change on its own. `group` is the key in `ServiceView.settings` that includes it. */
type Part = Readonly<{
  group: string;
  setting: string;
  item?: string;
  value: unknown;
  /** The value as the plan shows it. Absent if the value must not or cannot be shown. */
  shown?: string;
}>;

export type Parts = ReadonlyMap<string, Part>;

/** The settings that `partsOf` divides into parts. */
const GROUPS = ['image', 'mode', 'environment', 'ports', 'volumes', 'secrets', 'configs', 'labels'];
/** The settings whose change does not replace the tasks by itself. */
const SERVICE_SETTINGS = [
  ...['labels', 'mode', 'x-autoscale', 'update_config', 'rollback_config'],
  ...['endpoint_mode', 'ports', 'placement', 'pre_start'],
];
/** A deployment derives these labels from other settings. */
const DERIVED_LABELS = [
  BINDS_LABEL,
  BUILD_INPUTS_LABEL,
  IMAGE_PULLED_AT_LABEL,
  STACK_IMAGE_LABEL,
  STACK_MEANING_LABEL,
];

/** Returns the differences between two versions of a service. The result is empty only if they are equal. */
export function differencesOf(before: ServiceView, after: ServiceView): Difference[] {
  const [old, next] = [partsOf(before), partsOf(after)];
  const keys = differingKeys(old, next);
  const named = new Set(keys.map((key) => (old.get(key) ?? next.get(key))?.group));
  // A group can differ without any of its parts, for example in its order. Derived labels follow other differences.
  const unnamed = GROUPS.filter(
    (group) =>
      !named.has(group) && !sameValue(before.settings.get(group), after.settings.get(group)),
  );
  const others =
    keys.length + unnamed.length > 1 ? unnamed.filter((one) => one !== 'labels') : unnamed;
  return [
    ...keys.map((key) => differenceAt(key, old, next)),
    ...others.map((setting): Difference => ({ kind: 'changed', setting })),
  ];
}

/** Reports whether an update replaces the running tasks of a service. */
export function replacesTasks(before: ServiceView, after: ServiceView): boolean {
  // The first port or route attaches the tasks to the ingress network.
  const isPublic = ({ ports, labels }: ServiceView) => ports.length + routesOf(labels).length > 0;
  if (isPublic(before) !== isPublic(after)) return true;
  return [...new Set([...before.settings.keys(), ...after.settings.keys()])].some(
    (setting) =>
      !SERVICE_SETTINGS.includes(setting) &&
      !sameValue(before.settings.get(setting), after.settings.get(setting)),
  );
}

/** Returns the main parts of a service that is created or removed. */
export function summaryOf(service: ServiceView, kind: 'added' | 'removed'): Difference[] {
  const main = [...partsOf(service)].filter(
    ([, { group, setting }]) =>
      GROUPS.includes(group) && !['label', 'route options'].includes(setting),
  );
  const [all, none] = [new Map(main), new Map<string, Part>()];
  return main.map(([key]) =>
    kind === 'added' ? differenceAt(key, none, all) : differenceAt(key, all, none),
  );
}

export function differingKeys(a: Parts, b: Parts): string[] {
  const keys = new Set([...a.keys(), ...b.keys()]);
  return [...keys].filter((key) => !sameValue(a.get(key)?.value, b.get(key)?.value));
}

export function differenceAt(key: string, before: Parts, after: Parts): Difference {
  const [old, next] = [before.get(key), after.get(key)];
  const { setting = '', item } = old ?? next ?? {};
  return {
    kind: old === undefined ? 'added' : next === undefined ? 'removed' : 'changed',
    setting,
    ...(item !== undefined && { item }),
    ...(old?.shown !== undefined && { from: old.shown }),
    ...(next?.shown !== undefined && { to: next.shown }),
  };
}

export function partsOf(service: ServiceView): Parts {
  const { image, mode, replicas, labels, settings } = service;
  const routes = routesOf(labels);
  const items = (group: string, setting: string, all: Iterable<readonly [string, unknown]>) =>
    [...all].map(([item, value]): Part => ({ group, setting, item, value }));
  const present = (names: readonly string[]) => names.map((name) => [name, true] as const);
  // An entry without "=" unsets its variable, which differs from an empty value.
  const variables = service.env.map((entry) => [entry.replace(/=.*/s, ''), entry] as const);
  const isRouteLabel = ([label]: readonly [string, string]) => label.startsWith(HTTP_PREFIX);
  const routeOptions = Object.entries(labels).filter(
    (entry) => isRouteLabel(entry) && !/\.(host|path)$/.test(entry[0]),
  );
  const ownLabels = Object.entries(labels).filter(
    (entry) => !isRouteLabel(entry) && !DERIVED_LABELS.includes(entry[0]),
  );
  const single = (group: string, setting: string, value: unknown, shown: string): Part[] => [
    { group, setting, value, shown },
  ];
  const parts: Part[] = [
    ...single('image', 'image', image, imageText(image)),
    ...(mode === 'replicated' ? [] : single('mode', 'mode', mode, mode)),
    ...(replicas === undefined ? [] : single('mode', 'replicas', replicas, String(replicas))),
    ...items('ports', 'port', present(service.ports.map(portText))),
    ...items(
      'labels',
      'route',
      present(routeAddresses(routes).map((one) => one.replace(/\/$/, ''))),
    ),
    ...service.mounts.map((mount): Part => {
      const { storage } = placeOf(service, mount, 1);
      const shown = storageText(storage) + (mount.isReadOnly ? ' (read-only)' : '');
      return { group: 'volumes', setting: 'mount', item: mount.target, value: mount, shown };
    }),
    ...items('environment', 'variable', variables),
    ...items('secrets', 'shipped files at', byName(service.secrets.filter(isShipped), 'target')),
    ...items('secrets', 'secret', byName(service.secrets.filter((one) => !isShipped(one)))),
    ...items(
      'labels',
      'route secret',
      routeSecrets(routes).map((one) => [withoutVersion(one), one]),
    ),
    ...items('configs', 'config', byName(service.configs)),
    ...(routeOptions.length === 0
      ? []
      : [{ group: 'labels', setting: 'route options', value: Object.fromEntries(routeOptions) }]),
    ...items('labels', 'label', ownLabels),
    ...[...settings]
      .filter(([setting]) => !GROUPS.includes(setting))
      .map(([setting, value]) => ({ group: setting, setting, value })),
  ];
  return new Map(parts.map((part) => [`${part.setting}\n${part.item ?? ''}`, part]));
}

const isShipped = ({ name }: FileView) => isShipmentName(name);

function byName(files: readonly FileView[], key: 'name' | 'target' = 'name') {
  return Map.groupBy(files, (file) => (key === 'name' ? withoutVersion(file.name) : file.target));
}
