import { existsSync } from 'node:fs';
import { ShoalError } from '../../../shared/errors.ts';
import { readTextFile } from '../../../shared/io/text-file.ts';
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
  if (/\.ya?ml$/.test(path)) return { ...(await parseYaml(text, path)), path };
  return { ...parseHostConfig(text, path, path !== DOCKER), path };
}

async function parseYaml(text: string, path: string): Promise<HostConfig> {
  const { isMap, isScalar, LineCounter, parseDocument } = await import('yaml'); // Imported lazily, because most hosts have no YAML file.
  const lines = new LineCounter();
  const document = parseDocument(text, { lineCounter: lines });
  const [error] = document.errors;
  if (error !== undefined) {
    const line = lines.linePos(error.pos[0]).line;
    const [reason] = error.message.split(/ at line \d/);
    throw new ShoalError('invalid-argument', `${path}, line ${line}: not valid YAML: ${reason}`);
  }
  const pairs = isMap(document.contents) ? document.contents.items : [];
  const lineOf = (key: string) => {
    const found = pairs.find((pair) => isScalar(pair.key) && pair.key.value === key)?.key;
    return lines.linePos((isScalar(found) ? found.range?.[0] : undefined) ?? 0).line;
  };
  return yamlHostConfig(document.toJS(), path, lineOf);
}
