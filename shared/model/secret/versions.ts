import { routeSecrets, routesOf } from '../http/routes.ts';

/** The fields of a stored spec that are read here. The dashboard imports this file, and cannot import generated code. */
type ServiceSpec = Readonly<{
  labels: Readonly<Record<string, string>>;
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

/** Returns the names of the secrets that a spec mounts, or that its HTTP routes use. */
export function secretNamesOf({ task, labels }: ServiceSpec): string[] {
  const mounted = (task?.container?.secrets ?? []).map(({ secretName }) => secretName);
  return [...mounted, ...routeSecrets(routesOf(labels))];
}
