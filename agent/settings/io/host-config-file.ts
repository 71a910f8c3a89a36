import { existsSync } from 'node:fs';
import { readTextFile } from '../../../shared/text/io/text-file.ts';
import { parseYamlDocument } from '../../../shared/yaml/io/yaml-document.ts';
import { type HostConfig, NO_HOST_CONFIG, parseHostConfig } from '../host-config.ts';
import { yamlHostConfig } from '../yaml-config.ts';

const YAML = '/etc/shoal/shoald.yaml';
const OWN = '/etc/shoal/daemon.json';
const DOCKER = '/etc/docker/daemon.json';

/**
 * Reads the host's settings from the named file, or else from the first of Shoal's and Docker's default files that
 * exists. `path` is empty if there is no file. Throws `invalid-argument` if the file cannot be read.
 */
export async function readHostConfig(
  named: string | undefined,
): Promise<HostConfig & Readonly<{ path: string }>> {
  const path = named ?? [YAML, OWN, DOCKER].find((candidate) => existsSync(candidate));
  if (path === undefined) return { ...NO_HOST_CONFIG, path: '' };
  const { text } = await readTextFile(path);
  if (/\.ya?ml$/.test(path)) {
    const { value, lineOf } = parseYamlDocument(text, path);
    return { ...yamlHostConfig(value, path, lineOf), path };
  }
  return { ...parseHostConfig(text, path, path !== DOCKER), path };
}
