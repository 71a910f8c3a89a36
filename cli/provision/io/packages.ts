import { mkdir, readdir, readFile, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { messageOf } from '../../../shared/errors.ts';
import { replaceFile } from '../../../shared/io/replace-file.ts';
import { cacheDirectory } from '../../files/io/local-system.ts';
import { warn } from '../../output/io/output.ts';
import { buildScript, jobScript, WORK_DIRECTORY } from '../scripts.ts';
import { readPackage, sha256 } from './package-files.ts';
import { nameOf, type Server, step, upload } from './server.ts';
import { SERVER_BUILD_COMMAND, serverSource } from './server-source.ts';

/** Returns the package for a server's architecture. */
export type PackageOf = (server: Server) => Promise<Uint8Array>;

export type PackageSource = Readonly<{
  /** Files or URLs by architecture. If it is empty, the packages are built. */
  locations: ReadonlyMap<string, string>;
  checksums: string | undefined;
}>;

/** Provides the packages for `servers`. Given packages are verified here, before any server is changed. */
export async function preparePackages(
  servers: readonly Server[],
  { locations, checksums }: PackageSource,
): Promise<PackageOf> {
  const packages = new Map<string, Promise<Uint8Array>>();
  for (const { facts, target } of locations.size > 0 ? servers : []) {
    const { architecture } = facts;
    const location = locations.get(architecture);
    if (location === undefined) {
      throw new Error(
        `${nameOf(target)} needs a package for ${architecture}: add it with --package`,
      );
    }
    if (!packages.has(architecture)) packages.set(architecture, readPackage(location, checksums));
    await packages.get(architecture);
  }
  return (server) => {
    const bytes = packages.get(server.facts.architecture) ?? cachedOrBuilt(server);
    packages.set(server.facts.architecture, bytes);
    return bytes;
  };
}

/** The client keeps the packages of its own version, so that `node add` reuses the build of `cluster init`. */
async function cachedOrBuilt(server: Server): Promise<Uint8Array> {
  const source = await serverSource();
  const directory = join(cacheDirectory('packages'), sha256(source));
  const suffix = `_${server.facts.architecture}.deb`;
  for (const name of await readdir(directory).catch(() => [])) {
    if (!name.endsWith(suffix)) continue;
    const bytes = await readFile(join(directory, name));
    if (name === `${sha256(bytes)}${suffix}`) return bytes;
  }
  const bytes = await build(server, source);
  await store(directory, `${sha256(bytes)}${suffix}`, bytes).catch((error: unknown) =>
    warn(`cannot keep the package for later commands: ${messageOf(error)}`),
  );
  return bytes;
}

async function build(server: Server, source: Uint8Array): Promise<Uint8Array> {
  const { shell, target } = server;
  const path = await upload(server, 'the sources', source, '.tgz');
  const script = jobScript(buildScript(SERVER_BUILD_COMMAND, path));
  const title = `building the package on ${nameOf(target)}`;
  await step(server, title, (onLine) => shell.run(script, { onLine }));
  return step(server, 'downloading the package', async () => {
    const digest = (await shell.run(`sha256sum ${path}.out/*.deb`)).slice(0, 64);
    const bytes = Buffer.from(await shell.run(`base64 -w 65536 ${path}.out/*.deb`), 'base64');
    if (sha256(bytes) !== digest) throw new Error('the file has the wrong checksum');
    // The link spares this server the upload.
    await shell.run(`ln -f ${path}.out/*.deb ${WORK_DIRECTORY}/${digest}.deb`);
    return bytes;
  });
}

/** Stores a package, and removes the packages of other versions. */
async function store(directory: string, name: string, bytes: Uint8Array): Promise<void> {
  await mkdir(directory, { recursive: true });
  await replaceFile(join(directory, name), bytes);
  for (const other of await readdir(dirname(directory))) {
    if (other !== basename(directory))
      await rm(join(dirname(directory), other), { recursive: true });
  }
}
