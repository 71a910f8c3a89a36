import { statSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { NodeMaintenance } from '../../../../shared/gen/shoal/v1/maintenance.ts';
import { replaceFile } from '../../../../shared/io/replace-file.ts';
import { runChecked, runProgram } from '../../../../shared/io/run-program.ts';
import { PLAN_KINDS, type PlanKind } from '../../../../shared/maintenance/plan.ts';
import {
  RESULT_FILE,
  RESULT_OK,
  upgradeScript,
} from '../../../../shared/maintenance/upgrade-script.ts';
import { compareVersions } from '../../../../shared/upgrade-path.ts';
import { hasSystemd } from '../../../containers/runtime/io/systemd.ts';
import type { PackageStore } from '../../../host/packages/io/package-store.ts';
import { type OutdatedProcess, replacedAtMs } from '../../../host/process/io/outdated-processes.ts';
import { readTextOrEmpty } from '../../../host/process/io/processes.ts';
import type { HostState, Installation, MaintainedHost } from '../follower.ts';

export type SystemdHostOptions = Readonly<{
  /** The kinds of plan that the host's settings allow. */
  allowed: readonly PlanKind[];
  bootId: string;
  packages: PackageStore;
  apiSocket: string;
  isManager(): boolean;
  /** Returns the processes that keep a replaced library. */
  outdatedProcesses(): readonly OutdatedProcess[];
  clock: Pick<Clock, 'monotonicMs'>;
  /** Returns why the state disk is under pressure, if it is. */
  diskPressure(): string | undefined;
  /** Streams a package from another node. */
  fetch(address: string, digest: string, signal: AbortSignal): AsyncIterable<Uint8Array>;
}>;

const UNIT = 'shoal-upgrade.service';
/** The search for outdated processes reads the command line of every process. */
const SCAN_PERIOD_MS = 300_000;
const ARCHITECTURES: Readonly<Record<string, string>> = { x64: 'amd64' };

/** Upgrades and reboots a host on which systemd runs shoald. */
export class SystemdHost implements MaintainedHost {
  readonly #options: SystemdHostOptions;
  #isService: boolean | undefined;
  #scan: Readonly<{ atMs: number; processes: readonly OutdatedProcess[] }> | undefined;

  constructor(options: SystemdHostOptions) {
    this.#options = options;
  }

  async state(): Promise<HostState> {
    const { allowed, bootId } = this.#options;
    this.#isService ??= await isSystemService();
    const refusals: Record<string, string> = {};
    for (const kind of PLAN_KINDS) {
      if (!allowed.includes(kind))
        refusals[kind] = `the host's setting "maintenance" refuses ${kind}s`;
      else if (!this.#isService)
        refusals[kind] = 'shoald does not run as the systemd unit shoald.service';
    }
    // Debian's and Ubuntu's packages create this file.
    const marker = statSync('/run/reboot-required', { throwIfNoEntry: false });
    if (marker === undefined) return { bootId, ...this.#libraryState(), refusals };
    // Each further update touches the file. Older kernels do not record its creation.
    const needsRebootSinceMs = Math.floor(marker.birthtimeMs || marker.mtimeMs);
    return { bootId, needsReboot: true, needsRebootSinceMs, refusals };
  }

  async download(order: NodeMaintenance, signal: AbortSignal): Promise<void> {
    const { packages, fetch, diskPressure } = this.#options;
    const { packageDigest: digest, sources, version } = order;
    const pressure = diskPressure();
    if (pressure !== undefined) throw new Error(`the node has too little free space: ${pressure}`);
    const { status } = await runProgram('dpkg-query', ['--control-list', 'shoal'], { signal });
    if (status !== 0) throw new Error('Shoal was not installed from its Debian package');
    const errors: string[] = [];
    for (const address of sources) {
      if (packages.has(digest)) break;
      await packages.write(digest, fetch(address, digest, signal)).catch((error: unknown) => {
        signal.throwIfAborted();
        errors.push(messageOf(error));
      });
    }
    if (!packages.has(digest))
      throw new Error(`cannot download the package: ${errors.join('; ') || 'no node serves it'}`);
    // biome-ignore lint/suspicious/noTemplateCurlyInString: this is the format syntax of dpkg-deb
    const format = '--showformat=${Package} ${Version} ${Architecture}';
    const found = await runChecked('dpkg-deb', ['--show', format, packages.pathOf(digest)], {
      signal,
    });
    const [name, foundVersion = '', architecture] = found.split(' ');
    const own = ARCHITECTURES[process.arch] ?? process.arch;
    if (name !== 'shoal' || compareVersions(foundVersion, version) !== 0 || architecture !== own)
      throw new Error(`the package is "${found}", but "shoal ${version} ${own}" was expected`);
  }

  async installation(order: NodeMaintenance): Promise<Installation> {
    const { directory, sessionMarker } = this.#pathsOf(order);
    await mkdir(directory, { recursive: true });
    await writeFile(sessionMarker, '');
    // The unit is checked first, because it writes the result before it exits.
    const isRunning = hasSystemd() && (await isUnitRunning());
    const result = readTextOrEmpty(join(directory, RESULT_FILE)).trim();
    if (result !== '') return { error: result === RESULT_OK ? '' : result };
    return isRunning ? 'running' : 'absent';
  }

  async startInstallation(order: NodeMaintenance): Promise<void> {
    const { packages, apiSocket: socket, isManager } = this.#options;
    if (!packages.has(order.packageDigest)) throw new Error('the downloaded package is missing');
    const paths = this.#pathsOf(order);
    const packagePath = packages.pathOf(order.packageDigest);
    const script = join(paths.directory, 'install.sh');
    const { timeoutMs } = order;
    await replaceFile(
      script,
      upgradeScript({ ...paths, packagePath, socket, timeoutMs, rollsBack: !isManager() }),
    );
    await runChecked('systemd-run', ['--quiet', '--collect', `--unit=${UNIT}`, '/bin/sh', script]);
  }

  async reboot(): Promise<void> {
    const { status, stderr } = await runProgram('systemctl', ['reboot']);
    // The shutdown can kill systemctl before it exits, which gives a negative status.
    if (status > 0) throw new Error(`systemctl reboot failed: ${stderr.trim()}`);
  }

  removeFiles(ageMs: number): Promise<void> {
    return this.#options.packages.removeUntil(
      ageMs === 0 ? Number.POSITIVE_INFINITY : Date.now() - ageMs,
    );
  }

  /** A library update need not create the marker, and only a reboot replaces every process that uses the library. */
  #libraryState(): Pick<HostState, 'needsReboot' | 'needsRebootSinceMs'> {
    const atMs = this.#options.clock.monotonicMs();
    if (this.#scan === undefined || atMs - this.#scan.atMs >= SCAN_PERIOD_MS)
      this.#scan = { atMs, processes: this.#options.outdatedProcesses() };
    const { processes } = this.#scan;
    if (processes.length === 0) return { needsReboot: false };
    return { needsReboot: true, needsRebootSinceMs: replacedAtMs(processes) };
  }

  #pathsOf({ attempt }: NodeMaintenance) {
    if (!/^[\w-]+$/.test(attempt)) throw new Error('the order has an invalid attempt');
    const directory = join(this.#options.packages.directory, attempt);
    return { directory, sessionMarker: join(directory, 'session') };
  }
}

/** Reports whether this process is the machine's shoald service. Returns undefined if systemd did not respond. */
async function isSystemService(): Promise<boolean | undefined> {
  if (!hasSystemd()) return false;
  const pid = await unitProperty('shoald.service', 'MainPID');
  return pid === undefined ? undefined : pid === String(process.pid);
}

/** The package makes systemd reload its units, so no response does not mean that the installer has exited. */
async function isUnitRunning(): Promise<boolean> {
  const state = await unitProperty(UNIT, 'ActiveState');
  return state !== 'inactive' && state !== 'failed';
}

function unitProperty(unit: string, name: string): Promise<string | undefined> {
  return runChecked('systemctl', ['show', `--property=${name}`, '--value', unit]).then(
    (output) => output.trim(),
    () => undefined,
  );
}
