import { PlaceError } from '../../shared/compose/reader.ts';
import type { Stack, StackFile } from '../../shared/compose/stack.ts';
import type { ServiceSpecJson } from '../../shared/docker/api/service-spec.ts';
import { isShoalError } from '../../shared/errors.ts';
import { routeSecrets, routesOf } from '../../shared/model/http/routes.ts';
import type { DesiredFile } from './file-versions.ts';
import { bytesIn, type Project } from './io/compose-files.ts';

/** The managers reject an empty secret or config, but they accept a template that expands to nothing. */
const EMPTY = { data: Buffer.from('{{""}}'), template: 'golang' };

/**
 * Reads the secrets and configs that a deployment stores in the cluster. If no service or volume uses one, it is omitted
 * if it is a build secret or if its source is missing.
 */
export function desiredFiles(
  { files, services, volumes }: Stack,
  { reading, variables, buildSecrets }: Pick<Project, 'reading' | 'variables' | 'buildSecrets'>,
): DesiredFile[] {
  const used = new Set([
    ...services.flatMap(namesOfFiles),
    ...volumes.flatMap(({ ClusterVolumeSpec }) =>
      (ClusterVolumeSpec.Secrets ?? []).map(({ Secret }) => `secret ${Secret}`),
    ),
  ]);
  return files.flatMap((file): DesiredFile[] => {
    const isUsed = used.has(`${file.kind} ${file.name}`);
    if (!isUsed && file.kind === 'secret' && buildSecrets.has(file.key)) return [];
    try {
      const data = reading(() => contentOf(file, variables));
      return [{ ...file, data, ...(data.length === 0 && file.driver === undefined && EMPTY) }];
    } catch (error) {
      if (isUsed || !isShoalError(error, 'invalid-argument')) throw error;
      return [];
    }
  });
}

function contentOf({ source }: StackFile, variables: Project['variables']): Uint8Array {
  if (source.kind === 'file') return bytesIn(source.text);
  if (source.kind === 'content') return Buffer.from(source.text);
  const value = variables[source.text];
  if (value === undefined) throw new PlaceError(source.path, `variable ${source.text} is not set`);
  return Buffer.from(value);
}

/** Returns the secrets and configs of a service, each as `secret NAME` or `config NAME`. */
export function namesOfFiles({ Labels, TaskTemplate }: ServiceSpecJson): readonly string[] {
  const { Secrets = [], Configs = [] } = TaskTemplate.ContainerSpec ?? {};
  return [
    ...(Secrets ?? []).map(({ SecretName }) => `secret ${SecretName}`),
    ...routeSecrets(routesOf(Labels ?? {})).map((name) => `secret ${name}`),
    ...(Configs ?? []).map(({ ConfigName }) => `config ${ConfigName}`),
  ];
}
