import {
  DOCKER_STUB_SCRIPT,
  installScript,
  jobScript,
  START_SCRIPT,
  WIREGUARD_SCRIPT,
  WORK_DIRECTORY,
} from '../scripts.ts';
import type { PackageOf, PackageSource } from './packages.ts';
import { type Server, step, upload } from './server.ts';

export type SetupOptions = Readonly<{
  packages: PackageSource;
  /** Replaces the address that would be chosen from the server's facts. */
  advertise: string | undefined;
  /** The checks whose problems are only warnings. */
  skipped: readonly string[];
  /** The empty disk for copies of replicated volumes. Without one, they are kept in files. */
  disk: string | undefined;
}>;

export function needsPackage({ facts }: Server): boolean {
  return facts.shoal === 'partial' || (facts.shoal === 'absent' && facts.membership === undefined);
}

/** Installs Shoal unless the server has it, and starts shoald. An installed version is never replaced. */
export async function install(
  server: Server,
  packageOf: PackageOf,
  hasMesh: boolean,
): Promise<void> {
  const { shell, facts } = server;
  if (needsPackage(server)) {
    const path = await upload(server, 'the package', await packageOf(server), '.deb');
    await runJob(server, 'installing the package', installScript(path));
  } else if (hasMesh && !facts.hasWireguardTools) {
    await runJob(server, 'installing wireguard-tools', WIREGUARD_SCRIPT);
  }
  await shell.run(DOCKER_STUB_SCRIPT);
  if (facts.membership === undefined)
    await step(server, 'starting shoald', () => shell.run(START_SCRIPT));
}

/** Runs a script that continues if the connection is lost. */
export function runJob(server: Server, title: string, script: string): Promise<void> {
  return step(server, title, async (onLine) => {
    await server.shell.run(jobScript(script), { onLine });
    await server.shell.run(`rm -rf ${WORK_DIRECTORY}`);
  });
}
