/**
 * Usage: release.ts CLIENT DIRECTORY
 * Completes a release whose Debian packages are in DIRECTORY. It records those packages in the client that build.ts has
 * built in CLIENT, and adds the client's tarball and its installer to DIRECTORY.
 */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { packageArchitecture } from '../../cli/provision/checksums.ts';
import { sha256 } from '../../cli/provision/io/package-files.ts';
import { RELEASE_FILE, type Release } from '../../cli/provision/release.ts';
import { INSTALLER, projectAddresses } from '../repository.ts';

/** `url` is the address at which the files of `directory` will be published, or empty. */
export function completeRelease(client: string, directory: string, url: string): void {
  const { name, version, engines } = JSON.parse(readFileSync(join(client, 'package.json'), 'utf8'));
  const release: Release = { version, url, packages: packagesIn(directory) };
  writeFileSync(join(client, 'dist', RELEASE_FILE), `${JSON.stringify(release, null, 2)}\n`);
  const pack = ['pack', '--loglevel=error', '--pack-destination', directory, resolve(client)];
  execFileSync('npm', pack, { stdio: ['ignore', 'ignore', 'inherit'] });
  const values: Readonly<Record<string, string>> = {
    VERSION: version,
    URL: url,
    SHA256: sha256(readFileSync(join(directory, `${name}-${version}.tgz`))),
    NODE: engines.node.replace('>=', ''),
  };
  const template = readFileSync(new URL(INSTALLER, import.meta.url), 'utf8');
  const installer = template.replace(/@([A-Z\d]+)@/g, (text, key: string) => values[key] ?? text);
  writeFileSync(join(directory, INSTALLER), installer, { mode: 0o755 });
}

function packagesIn(directory: string): Release['packages'] {
  return Object.fromEntries(
    readdirSync(directory).flatMap((name) => {
      const architecture = packageArchitecture(name);
      if (architecture === undefined) return [];
      const bytes = readFileSync(join(directory, name));
      return [[architecture, { name, sha256: sha256(bytes), sizeBytes: bytes.length }]];
    }),
  );
}

if (import.meta.main) {
  const [, , client, directory] = process.argv;
  if (client === undefined || directory === undefined)
    throw new Error('usage: release.ts CLIENT DIRECTORY');
  completeRelease(client, directory, projectAddresses().release);
}
