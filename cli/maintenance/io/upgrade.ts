import { basename } from 'node:path';
import { Readable } from 'node:stream';
import type { BackupJson } from '../../../shared/docker/api/backup.ts';
import type { MaintenanceNodeJson } from '../../../shared/docker/api/maintenance.ts';
import type { NodeJson } from '../../../shared/docker/api/swarm.ts';
import { debianArchitecture } from '../../../shared/maintenance/selection.ts';
import { printable } from '../../../shared/text/text.ts';
import { compareVersions, isTooOld, UPGRADE_WAYS } from '../../../shared/upgrade-path.ts';
import { SHOAL_VERSION } from '../../../shared/version.ts';
import { clusterBackup } from '../../backup/cluster.ts';
import { passphrase } from '../../backup/io/passphrase.ts';
import { runBackup } from '../../backup/io/run-backup.ts';
import { UsageError } from '../../command-line/arguments.ts';
import { parseAddress } from '../../engine/io/address.ts';
import type { Engine } from '../../engine/io/engine.ts';
import type { SshTarget } from '../../engine/io/ssh.ts';
import { repeat } from '../../follow/io/repeat.ts';
import { hostnameOf } from '../../output/hostname.ts';
import { printLine, printNote, warn } from '../../output/io/output.ts';
import { versionInName } from '../../provision/checksums.ts';
import type { Api } from '../../provision/io/nodes.ts';
import { packageLocations, sha256 } from '../../provision/io/package-files.ts';
import { builtPackage } from '../../provision/io/packages.ts';
import { givenPackage, ownRelease, releasedPackage } from '../../provision/io/release.ts';
import { readStatus, runPlan } from './follow.ts';
import { NodeServers } from './node-servers.ts';

export type UpgradeOptions = Readonly<{
  /** Files or URLs. If there are none, the client's own version is downloaded or built. */
  packages: readonly string[];
  checksums: string | undefined;
  /** Undefined if no backup is to be taken. */
  backup: Readonly<{ file: string | undefined; passphraseFile: string | undefined }> | undefined;
  ssh: readonly SshTarget[];
  timeoutMs: number;
  batchSize: number;
  force: boolean;
  detach: boolean;
}>;

/** The nodes that a plan has to upgrade, and a line for each node that needs the upgrade but cannot get it. */
type Survey = Readonly<{ planned: NodeJson[]; skipped: string[] }>;

const SCHEDULE_PATH = '/cluster/backup-schedule';

/** Upgrades all nodes. Repeating the command continues with the nodes that still need it. */
export async function upgradeCluster(engine: Engine, options: UpgradeOptions): Promise<void> {
  const locations = packageLocations(options.packages);
  const version = versionOf(options.packages);
  const release = ownRelease();
  const packages = new Map<string, Uint8Array>();
  for (const [architecture, location] of locations)
    packages.set(architecture, await givenPackage(release, location, options.checksums));
  const { planned, skipped } = await survey(engine, version, options.force);
  if (planned.length === 0) {
    if (skipped.length > 0) throw new Error(['no node can be upgraded', ...skipped].join('\n'));
    return printLine(`all nodes run ${version}: to install the package anyway, add --force`);
  }
  // The survey has selected a manager of the context's cluster.
  const address = parseAddress(engine.url);
  const own = address.kind === 'ssh' ? [address.target] : [];
  const servers = new NodeServers([...own, ...options.ssh], engine.tie);
  try {
    for (const node of planned.filter(isReady)) {
      const [host, architecture] = [hostnameOf(node), architectureOf(node)];
      if (packages.has(architecture)) continue;
      if (locations.size > 0)
        throw new Error(`${host} needs a package for ${architecture}: add it to the command`);
      const bytes =
        (await releasedPackage(release, { host, architecture }, 'as an argument')) ??
        (await builtPackage(await servers.of(node)));
      packages.set(architecture, bytes);
    }
  } finally {
    servers.close();
  }
  await warnAboutAutolock(engine);
  if (options.backup) await backUp(engine, version, options.backup);
  const plan = {
    Kind: 'upgrade',
    Version: version,
    Packages: await repeat(() => uploadPackages(engine, packages)),
    Nodes: skipped.length > 0 ? planned.map(({ ID }) => ID) : [],
    TimeoutMs: options.timeoutMs,
    BatchSize: options.batchSize,
    Force: options.force,
  };
  await runPlan(engine, plan, options.detach);
  for (const line of skipped) printLine(line);
}

export async function warnAboutAutolock(api: Api): Promise<void> {
  const { Spec } = await api.get<{ Spec: { EncryptionConfig?: { AutoLockManagers?: boolean } } }>(
    '/swarm',
  );
  if (Spec.EncryptionConfig?.AutoLockManagers)
    warn(
      'autolock is enabled: run "shoal node unlock --key-file FILE" on each manager when it has restarted',
    );
}

function versionOf(packages: readonly string[]): string {
  const versions = packages.map((location) => {
    const name = basename(location.replace(/\?.*/, ''));
    const version = versionInName(name);
    if (version === undefined)
      throw new UsageError(
        `invalid package "${name}": expected a name such as shoal_0.7.0_amd64.deb`,
      );
    return version;
  });
  if (new Set(versions).size > 1)
    throw new UsageError(`the packages have different versions: ${versions.join(', ')}`);
  return versions[0] ?? SHOAL_VERSION;
}

async function survey(engine: Engine, version: string, force: boolean): Promise<Survey> {
  const status = await readStatus(engine);
  const { Kind, State = 'completed' } = status.Plan ?? {};
  if (State !== 'completed' && State !== 'cancelled')
    throw new Error(
      `the last ${Kind} is ${State}: see "shoal cluster maintenance", and let it finish or cancel it`,
    );
  // A node without a hostname has never connected, so its version is unknown.
  const described = status.Nodes.filter(({ Hostname }) => Hostname !== '');
  checkStep(described);
  const nodes = await engine.get<NodeJson[]>('/nodes');
  const found: Survey = { planned: [], skipped: [] };
  for (const node of nodes.toSorted((a, b) => hostnameOf(a).localeCompare(hostnameOf(b)))) {
    const known = described.find(({ ID }) => ID === node.ID);
    if (known === undefined) {
      found.skipped.push(downText(node));
      continue;
    }
    const order = compareVersions(known.Version, version);
    const refusal = known.Refusals?.upgrade;
    if (order > 0) found.skipped.push(skipText(node, `the node runs the newer ${known.Version}`));
    else if (order === 0 && !force) continue;
    else if (refusal !== undefined) found.skipped.push(skipText(node, refusal));
    else found.planned.push(node);
  }
  if (found.planned.some(isReady)) return found;
  return { planned: [], skipped: [...found.skipped, ...found.planned.map(downText)] };
}

/** Throws if any node is too old, even one that is down or excluded, because the upgraded managers would refuse it. */
function checkStep(nodes: readonly MaintenanceNodeJson[]): void {
  const old = nodes.filter(({ Version }) => isTooOld(Version));
  if (old.length === 0) return;
  const lines = [
    'cannot upgrade the cluster, because these nodes are too old:',
    ...old.map(({ Hostname, Version }) => printable(`  ${Hostname} runs Shoal ${Version}`)).sort(),
    'If a node is gone for good, remove it with "shoal node rm --force".',
    UPGRADE_WAYS,
  ];
  throw new Error(lines.join('\n'));
}

function isReady({ Status }: NodeJson): boolean {
  return Status.State === 'ready';
}

function downText(node: NodeJson): string {
  return skipText(node, 'the node is down');
}

function skipText(node: NodeJson, reason: string): string {
  return printable(`skipped ${hostnameOf(node)}: ${reason}`);
}

/** Uses the target of the backup schedule if there is one, and a local file otherwise. */
async function backUp(
  api: Engine,
  version: string,
  { file, passphraseFile }: NonNullable<UpgradeOptions['backup']>,
) {
  const schedule = file === undefined ? await api.get<BackupJson>(SCHEDULE_PATH) : undefined;
  if (schedule?.Target && !schedule.Suspended) {
    printNote(`backing up to ${schedule.Target}\n`);
    printLine(`backed up to ${(await runBackup(api, SCHEDULE_PATH)).Status.Name}`);
    return;
  }
  const time = new Date().toISOString().replace(/[-:]|\.\d+/g, '');
  const { value } = await passphrase(passphraseFile, true, 'the backup before the upgrade');
  const path = file ?? `shoal-before-${version}-${time}.backup`;
  const write = () => clusterBackup(api, path, value, () => undefined);
  printLine(await repeat(write, { subject: 'the backup before the upgrade' }));
}

/** Uploads the packages to the manager, and returns their digests by architecture. */
async function uploadPackages(engine: Engine, packages: ReadonlyMap<string, Uint8Array>) {
  const digests: Record<string, string> = {};
  for (const [architecture, bytes] of packages) {
    printNote(
      `uploading the package for ${architecture} (${Math.ceil(bytes.length / 2 ** 20)} MiB)\n`,
    );
    digests[architecture] = sha256(bytes);
    await engine.send(
      `/cluster/packages/${digests[architecture]}`,
      Readable.from([bytes]),
      'application/octet-stream',
    );
  }
  return digests;
}

function architectureOf({ Description }: NodeJson): string {
  return debianArchitecture(Description.Platform?.Architecture);
}
