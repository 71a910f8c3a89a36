// Finds the secret files of a build context that the built image contains.

import type { ImageFilesJson } from '../../../shared/docker/api/image-files.ts';
import { isRemoteContext } from '../../../shared/docker/build-context.ts';
import type { Transition } from '../../../shared/project/plan/facts.ts';
import type { Finding } from '../../../shared/project/plan/findings.ts';
import { dockerfileOf } from '../../build/io/build-files.ts';
import { contextFiles } from '../../build/io/context-files.ts';
import type { Engine } from '../../engine/io/engine.ts';
import type { ComposeBuild } from '../load/builds.ts';

const MAX_DEPTH = 2;
const MAX_FILE_BYTES = 64 << 10;
const MAX_FILES = 20;
/** Leaves time for the manager's own limit of the search. */
const SEARCH_MS = 10_000;
/** The document roots of the official images of nginx, httpd and Caddy. */
const DOCUMENT_ROOT = /^\/usr\/(share\/nginx\/html|local\/apache2\/htdocs|share\/caddy)\//;
const ENV_FILE = /(^\.env(\.|$)|\.env$)/;
const KEY_FILE = /\.(pem|key)$|^id_[a-z0-9]+$/;
const TEMPLATE = /example|sample|template|dist|defaults|test/i;
const SECRET_NAME = /PASSWORD|PASSWD|SECRET|TOKEN|(^|_)(KEY|PASS)$/i;
/** Frameworks send variables with these names to the browser on purpose. */
const PUBLIC_NAME = /PUBLIC|PUBLISHABLE|^(VITE|REACT_APP|VUE_APP)_/;

type SecretFile = Readonly<{ name: string; sizeBytes: number }>;

/** Reports whether a file has a private key, or a variable with a password or a token. */
export function holdsSecret(name: string, text: string): boolean {
  if (KEY_FILE.test(name)) return text.includes('PRIVATE KEY-----');
  return text.split('\n').some((line) => {
    const [, variable = '', value = ''] =
      /^\s*(?:export\s+)?(\w+)\s*=\s*["']?([^\s"'#]*)/.exec(line) ?? [];
    if (value === '' || value.startsWith('$') || PUBLIC_NAME.test(variable)) return false;
    const isSetting = /^(\d+[smhd]?|true|false|null)$/.test(value) || variable.endsWith('_FILE');
    return (SECRET_NAME.test(variable) && !isSetting) || /^[\w+]+:\/\/[^/@:]*:[^/@$]+@/.test(value);
  });
}

/** Returns a finding for each new image with secret files. An image that the manager cannot search is reported as unchecked. */
export async function secretFileFindings(
  engine: Engine,
  stack: string,
  builds: readonly ComposeBuild[],
  { before, after }: Transition,
): Promise<Finding[]> {
  const findings = builds.map(async (build): Promise<Finding[]> => {
    const service = `${stack}_${build.service}`;
    const [old, image] = [before, after].map(
      (all) => all.find(({ name }) => name === service)?.image,
    );
    if (image === undefined || image === old || !image.includes('@')) return [];
    const files = await secretFilesOf(build);
    if (files.length === 0) return [];
    const query = new URLSearchParams(files.map(({ name }): [string, string] => ['name', name]));
    const path = `/images/${image}/files?${query}`;
    const found = await engine.tryGet<ImageFilesJson>(path, AbortSignal.timeout(SEARCH_MS));
    const gap = (reason: string): Finding[] => [
      { code: 'unchecked', service, check: 'secret-files', reason },
    ];
    if (found.kind === 'unchecked') return gap(found.reason);
    const paths = found.value.Files.flatMap(({ Path, SizeBytes }) =>
      files.some(({ name, sizeBytes }) => Path.endsWith(`/${name}`) && sizeBytes === SizeBytes)
        ? Path
        : [],
    );
    const isServed = paths.some((path) => DOCUMENT_ROOT.test(path));
    if (paths.length > 0) return [{ code: 'secret-in-image', service, paths, isServed }];
    return found.value.Complete ? [] : gap('the image is too large for a complete search');
  });
  return (await Promise.all(findings)).flat();
}

/** Returns the secret files near the top of a build's context that `.dockerignore` does not exclude. */
async function secretFilesOf({ options }: ComposeBuild): Promise<SecretFile[]> {
  if (isRemoteContext(options.directory)) return [];
  const found: SecretFile[] = [];
  const files = await contextFiles(options.directory, await dockerfileOf(options), MAX_DEPTH);
  for (const { entry, content } of files) {
    const [path, type, , , sizeBytes] = entry;
    const name = path.slice(path.lastIndexOf('/') + 1);
    if (type !== 'file' || sizeBytes > MAX_FILE_BYTES || TEMPLATE.test(path)) continue;
    if (!ENV_FILE.test(name) && !KEY_FILE.test(name)) continue;
    if (holdsSecret(name, Buffer.concat([...content]).toString())) found.push({ name, sizeBytes });
  }
  return found.slice(0, MAX_FILES);
}
