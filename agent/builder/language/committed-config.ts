import type { DockerJson } from '../../containers/runtime/standalone-record.ts';
import type { RawImageConfig } from '../../image/raw-config.ts';
import { applyChanges } from './changes.ts';

const IMAGE_FIELDS = [
  'Env',
  'Entrypoint',
  'Cmd',
  'WorkingDir',
  'User',
  'ExposedPorts',
  'Volumes',
  'Labels',
  'StopSignal',
  'Healthcheck',
  'OnBuild',
] as const satisfies readonly (keyof RawImageConfig)[];

/**
 * Returns the image configuration for `docker commit`, which is the container's configuration with `changes` applied.
 * If the client supplies a configuration in `given`, that takes precedence and the container's provides the defaults.
 * Both use Docker's JSON format.
 */
export function committedConfig(
  container: DockerJson,
  given: DockerJson | undefined,
  changes: readonly string[],
): RawImageConfig {
  const own = imagePart(container);
  if (given === undefined) return applyChanges(changes, own);
  const requested = applyChanges(changes, imagePart(given));
  const names = new Set(requested.Env?.map(nameOf));
  const isOtherProgram = (requested.Entrypoint ?? []).length > 0;
  const env = [
    ...(requested.Env ?? []),
    ...(own.Env ?? []).filter((each) => !names.has(nameOf(each))),
  ];
  return {
    ...own,
    ...(isOtherProgram && { Cmd: [] }),
    ...requested,
    Env: env,
    ExposedPorts: { ...own.ExposedPorts, ...requested.ExposedPorts },
    Volumes: { ...own.Volumes, ...requested.Volumes },
    Labels: { ...own.Labels, ...requested.Labels },
  };
}

/** Returns the non-empty fields of a container configuration that belong in an image. */
function imagePart(config: DockerJson): RawImageConfig {
  const filled = IMAGE_FIELDS.map((key) => [key, config[key]] as const).filter(
    ([, value]) => !isEmpty(value),
  );
  return Object.fromEntries(filled) as RawImageConfig;
}

function isEmpty(value: unknown): boolean {
  if (value === undefined || value === null || value === '') return true;
  return typeof value === 'object' && Object.keys(value).length === 0;
}

function nameOf(entry: string): string {
  return entry.split('=', 1)[0] ?? '';
}
