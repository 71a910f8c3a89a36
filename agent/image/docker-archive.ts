import { ShoalError } from '../../shared/errors.ts';
import { asObject, asString } from '../../shared/json/fields.ts';
import { parseJson } from './manifest.ts';

/** One image in manifest.json. `config` and `layers` are paths in the archive. */
export type DockerItem = Readonly<{
  config: string;
  names: readonly string[];
  layers: readonly string[];
}>;

/** Parses the manifest.json of `docker save`. `Layers` is null for an image without layers. */
export function parseDockerList(bytes: Uint8Array): readonly DockerItem[] {
  const items = parseJson(bytes, 'manifest.json');
  if (!Array.isArray(items)) throw invalid('manifest.json is not a list');
  return items.map((item: unknown, at) => {
    const { Config: config, RepoTags: names, Layers: layers } = asObject(item);
    if (typeof config !== 'string' || !isStringArray(names ?? []) || !isStringArray(layers ?? [])) {
      throw invalid(
        `manifest.json, image ${at + 1}: expected {"Config": "...", "RepoTags": ["..."], "Layers": ["..."]}`,
      );
    }
    return { config, names: (names ?? []) as string[], layers: (layers ?? []) as string[] };
  });
}

/**
 * Parses the `repositories` file, the only index in archives from before Docker 1.10. Returns the names keyed by image
 * id.
 */
export function parseRepositories(bytes: Uint8Array): ReadonlyMap<string, readonly string[]> {
  const names = new Map<string, string[]>();
  for (const [repository, tags] of Object.entries(parseJson(bytes, '"repositories" file'))) {
    for (const [tag, id] of Object.entries(asObject(tags))) {
      if (typeof id !== 'string') throw invalid(`repositories: ${repository}:${tag} has no id`);
      names.set(id, [...(names.get(id) ?? []), `${repository}:${tag}`]);
    }
  }
  if (names.size === 0) throw invalid('the archive contains no images');
  return names;
}

/** The metadata of one layer in a legacy archive. `parent` is empty for the lowest layer. */
export type LegacyStep = Readonly<{ parent: string; raw: Readonly<Record<string, unknown>> }>;

export function parseLegacyStep(bytes: Uint8Array): LegacyStep {
  const raw = asObject(parseJson(bytes, 'layer metadata'));
  return { parent: asString(raw.parent), raw };
}

/** Converts the per-layer metadata of a legacy image, lowest layer first, to a current configuration document. */
export function legacyConfig(steps: readonly LegacyStep[], diffIds: readonly string[]): object {
  const { architecture, os, created, author, config } = steps.at(-1)?.raw ?? {};
  return {
    architecture,
    os,
    created,
    author,
    config,
    rootfs: { type: 'layers', diff_ids: diffIds },
    history: steps.map(({ raw }) => {
      const command = asObject(raw.container_config).Cmd;
      const created_by = isStringArray(command) ? command.join(' ') : '';
      return { created: raw.created, created_by, comment: raw.comment };
    }),
  };
}

function isStringArray(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((each) => typeof each === 'string');
}

function invalid(message: string): ShoalError {
  return new ShoalError('invalid-argument', message);
}
