import { AUTOSCALE_PREFIX } from '../../labels/names.ts';
import { routeSecrets, routesOf, withRouteSecrets } from '../http/routes.ts';

type Labels = Readonly<Record<string, string>>;

/** The fields of a stored spec that are read here. The dashboard imports this file, and cannot import generated code. */
type ServiceSpec = Readonly<{
  labels: Labels;
  task:
    | Readonly<{
        container: Readonly<{ secrets: readonly Readonly<{ secretName: string }>[] }> | undefined;
      }>
    | undefined;
}>;

/** Returns the name of a secret without the version suffix that a rotation adds. */
export function withoutVersion(name: string): string {
  return name.replace(/\.[0-9a-f]{10}$/, '');
}

/** Reports whether a deployment ships the files of a bind in the secret with this name. */
export function isShipmentName(name: string): boolean {
  return /_bind\.[^.]+$/.test(name);
}

/** Returns the names of the secrets that a spec mounts, or that its labels refer to. */
export function secretNamesOf({ task, labels }: ServiceSpec): string[] {
  const mounted = (task?.container?.secrets ?? []).map(({ secretName }) => secretName);
  return [...mounted, ...labelSecrets(labels)];
}

/** Returns the names of the secrets that a service's HTTP routes and metric sources use. */
export function labelSecrets(labels: Labels): string[] {
  const ofSources = Object.entries(labels).filter(([label]) => isSourceSecret(label));
  return [...routeSecrets(routesOf(labels)), ...ofSources.map(([, name]) => name.trim())];
}

/** Returns the labels with other names for the secrets of the HTTP routes and metric sources. */
export function withLabelSecrets(labels: Labels, rename: (secret: string) => string): Labels {
  return withSourceSecrets(withRouteSecrets(labels, rename), rename);
}

/** Returns the labels with other names for the secrets of the metric sources. */
export function withSourceSecrets(labels: Labels, rename: (secret: string) => string): Labels {
  const renamed = Object.entries(labels).map(([label, value]) => [
    label,
    isSourceSecret(label) ? rename(value.trim()) : value,
  ]);
  return Object.fromEntries(renamed);
}

function isSourceSecret(label: string): boolean {
  return label.startsWith(AUTOSCALE_PREFIX) && label.endsWith('-secret');
}
