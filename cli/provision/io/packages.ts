import { buildScript, jobScript, WORK_DIRECTORY } from '../scripts.ts';
import { cachedPackage, cachePackage } from './package-cache.ts';
import { sha256 } from './package-files.ts';
import { givenPackage, ownRelease, releasedPackage } from './release.ts';
import { nameOf, type Server, step, upload } from './server.ts';
import { SERVER_BUILD_COMMAND, serverSource } from './server-source.ts';

/** Returns the package for a server's architecture. */
export type PackageOf = (server: Server) => Promise<Uint8Array>;

export type PackageSource = Readonly<{
  /** Files or URLs by architecture. If it is empty, the packages are those of the client's own version. */
  locations: ReadonlyMap<string, string>;
  checksums: string | undefined;
}>;

/** Provides the packages for `servers`. Given and released packages are verified here, before any server is changed. */
export async function preparePackages(
  servers: readonly Server[],
  { locations, checksums }: PackageSource,
  release = ownRelease(),
): Promise<PackageOf> {
  const verified = new Map<string, Uint8Array | undefined>();
  for (const { facts, target } of servers) {
    const { architecture } = facts;
    if (verified.has(architecture)) continue;
    const host = nameOf(target);
    const location = locations.get(architecture);
    if (location === undefined && locations.size > 0)
      throw new Error(`${host} needs a package for ${architecture}: add it with --package`);
    const bytes = await (location === undefined
      ? releasedPackage(release, { host, architecture }, 'with --package')
      : givenPackage(release, location, checksums));
    verified.set(architecture, bytes);
  }
  const builds = new Map<string, Promise<Uint8Array>>();
  return async (server) => {
    const { architecture } = server.facts;
    const bytes = verified.get(architecture);
    if (bytes !== undefined) return bytes;
    const built = builds.get(architecture) ?? builtPackage(server);
    builds.set(architecture, built);
    return built;
  };
}

/** Returns a package of the client's own sources. `server` builds it, unless an earlier build is in the cache. */
export async function builtPackage(server: Server): Promise<Uint8Array> {
  const source = await serverSource();
  const key = { build: sha256(source), architecture: server.facts.architecture };
  const cached = await cachedPackage(key);
  if (cached !== undefined) return cached;
  const bytes = await build(server, source);
  await cachePackage(key, bytes);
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
