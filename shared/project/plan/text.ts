// Renders the plan. No other file has the text of a finding.

import { withoutDigest } from '../../docker/reference.ts';
import { formatBinarySize } from '../../docker/size.ts';
import { POSTGRES, POSTGRES_HOME, SCRIPT_DIRECTORY } from '../../model/service/databases.ts';
import { isAnonymousVolumeName, isBindVolumeName } from '../../model/volume/derived-volumes.ts';
import { oneCopyText, stayingText } from '../../model/volume/one-copy-text.ts';
import { printable } from '../../text/text.ts';
import { briefFinding, shorterVersions } from './brief.ts';
import type { UncheckedFact, WrittenDirectory } from './facts.ts';
import {
  byClass,
  type CarryObstacle,
  type ChangeClass,
  classOf,
  type Difference,
  type Finding,
  type FindingCode,
  ofClass,
  type Storage,
  type Unreplicated,
} from './findings.ts';
import { blockersOf, concernOf } from './questions.ts';
import { imageText, storageText } from './terms.ts';

export type PlanHeading = Readonly<{
  /** The context or the address that selects the cluster. */
  cluster: string;
  /** Absent for services that belong to no stack. */
  stack?: string | undefined;
  /** The Compose files and env files that were read. */
  files?: readonly string[] | undefined;
  /** Whether the plan omits digests and generated names, and has one line for services with the same update. */
  isBrief?: boolean | undefined;
  /** The width of the terminal. A brief plan omits details of a new service until its line fits. */
  columns?: number | undefined;
}>;

const PREFIXES: Readonly<Record<ChangeClass, string>> = {
  destructive: 'Destructive: ',
  surprising: 'Warning: ',
  ordinary: '',
};

const SHORTENED = '  -> for all details of a plan, add --verbose, or run "shoal stack diff" first';

const list = (items: readonly string[]) => items.join(', ');
const storages = (all: readonly Storage[]) => list([...new Set(all.map(storageText))]);
const counted = (noun: string, items: readonly string[]) =>
  `${noun}${items.length === 1 ? '' : 's'} ${list(items)}`;
const envFiles = (names: readonly string[]) => (names.length === 0 ? 'no env file' : list(names));
const withDetails = (text: string, details: string) => (details ? `${text}: ${details}` : text);
const directoryText = ({ path, files, sizeBytes }: WrittenDirectory) =>
  `${path} (${files} ${files === 1 ? 'file' : 'files'}, ${formatBinarySize(sizeBytes, ' ')})`;
const copiesText = (all: readonly Storage[]) =>
  `Each node has its own copy of ${storages(all)}. The copies on nodes without a task are kept, but are no longer mounted`;

const UNREPLICATED: Readonly<
  Record<Unreplicated['why'], (service: string, volume: string) => string>
> = {
  'opted-out': () => 'the file sets x-replicate: false for it',
  'host-path': () =>
    'it is a directory of the servers: mount a named volume instead, and deploy with --keep-data',
  driver: () => 'it has a driver or driver options',
  external: () => 'it is external',
  'availability-group': (service) =>
    `${service} is a member of an availability group, which replicates its own data`,
  'read-only': () => 'no service writes to it',
  'several-tasks': (service) =>
    `${service} can have a copy on each node of its replicas: add "x-copies: one" to the volume`,
  cache: (service) => `${service} has the label shoal.place-volume=ignore`,
  template: () => 'its name is a template',
  pinned: (service) => `the constraints or the host paths of ${service} allow only one node`,
  'unknown-copy': (_, volume) =>
    `its current copy is unknown: run "shoal volume use ${volume} NODE", and deploy again`,
};

type ServiceCheck = Exclude<UncheckedFact['check'], 'bind-conflicts'>;

const UNCHECKED: Readonly<Record<ServiceCheck, (service: string) => string>> = {
  'written-files': (service) =>
    `this deletes files that ${service} has written outside its volumes`,
  'image-volumes': (service) => `a new volume of ${service} replaces an anonymous one with data`,
  'next-image-volumes': (service) => `an empty VOLUME of its image replaces the data of ${service}`,
  'secret-files': (service) =>
    `the image of ${service} contains the secret files of its build context`,
  'newer-image': (service) => `${service} gets the newest image of its tag`,
};

const MAX_LISTED_FILES = 20;
const shortList = (files: readonly string[]) =>
  files.length > MAX_LISTED_FILES
    ? `${list(files.slice(0, MAX_LISTED_FILES))} and ${files.length - MAX_LISTED_FILES} more`
    : list(files);

const CONFLICTS: Readonly<
  Record<Finding<'bind-conflict'>['cause'], (files: string, nodes: string) => string>
> = {
  file: (files, nodes) => `both the project and the tasks on ${nodes} have changed ${files}`,
  database: (files, nodes) =>
    `the project has changed files in ${files}, where a database has its data on ${nodes}`,
};

const TEXTS: { readonly [Code in FindingCode]: (finding: Finding<Code>) => string } = {
  'data-replaced': ({ service, path, from, to, isNew }) =>
    `${service} loses its data at ${path}, because ${storageText(to)}${isNew && to.kind !== 'temporary' ? ', which is new,' : ''} replaces ${storageText(from)}`,
  'data-deleted': ({ service, path, to }) =>
    `${service} loses its data at ${path}, because ${storageText(to)} replaces an anonymous volume, which is deleted with its task`,
  'copy-replaced': ({ service, path, data, node, others, successor }) =>
    `${service} can lose its data at ${path}, because ${successor ? `${successor}, which replaces it, does not use every copy` : `${others.every((one) => one.service === service) ? 'its replicas run on one node and use' : 'its placement group runs on one node and uses'} only one copy`} of ${storageText(data)}. ${service} has its copy on ${node}, ${list(others.map((one) => `${one.service} has another on ${one.node}`))}, and the copies are not merged`,
  'host-path-left': ({ service, path, data, nodes }) =>
    `${service} loses its data at ${path}, because ${storageText(data)} stays on ${list(nodes)}, which its new placement excludes`,
  'secret-returns': ({ service, secret }) =>
    `${service} gets a value of secret ${secret} that "secret rotate" has replaced`,
  'data-unmounted': ({ service, path, from, movedTo }) =>
    movedTo === undefined
      ? `${service} no longer mounts ${storageText(from)} at ${path}. The data stays there until you remove it`
      : `${service} mounts ${storageText(from)} at ${movedTo} instead of ${path}`,
  'data-left': ({ service, kept }) =>
    `${service} is removed. Its data stays in ${storages(kept)}, which no service of the stack mounts`,
  'data-not-remounted': ({ service, kept }) =>
    `${service} starts without the data that it had in ${storages(kept)} before it was removed. To use that data, mount it as before, or set the "name" of the new volume to that of the old one`,
  'copies-left': ({ service, perNode }) => `${service} is removed. ${copiesText(perNode)}`,
  'service-renamed': ({ service, former, path, from, to, obstacle, isAnonymous }) =>
    `${service} starts with ${storageText(to)} at ${path}, and not with the data of ${former} in ${storageText(from)}${isAnonymous ? '' : `. ${renameAdvice(obstacle)}`}`,
  'path-covered': ({ service, path, to }) =>
    `${service} gets ${storageText(to)} at ${path}, without any files that its current tasks have written there. To keep such files, save them with "shoal cp" first`,
  'anonymous-volume-dropped': ({ service, path }) =>
    `the anonymous volume ${path} of ${service} is deleted with its task. To keep its files, save them with "shoal cp" first`,
  'driver-ignored': ({ service, volume }) =>
    `${service} changes the driver or the options of volume ${volume}. A node that has the volume keeps it as it is, and other nodes create a different one`,
  'data-stays-behind': ({ service, kept }) =>
    `the new placement of ${service} can exclude the nodes that have its data in ${storages(kept)}, which does not move with its tasks`,
  'fewer-replicas': ({ service, from, to, kept, perNode }) =>
    [
      `${service} goes from ${from === 'global' ? 'one task on each node' : from} to ${to} ${to === 1 ? 'replica' : 'replicas'}`,
      kept.length > 0 && `The data in ${storages(kept)} is kept, but is no longer mounted`,
      perNode.length > 0 && copiesText(perNode),
    ]
      .filter(Boolean)
      .join('. '),
  'second-writer': ({ service, data, other }) =>
    `${service} starts to write to ${storageText(data)}, which ${other} also writes to`,
  'empty-replicas': ({ service, data }) =>
    `the replicas of ${service} on other nodes start without the data in ${storages(data)}, because each node has its own copy. To share one copy on one node, set the service label shoal.place-copies=one`,
  'replicas-cannot-fit': ({ service, data, obstacle }) =>
    oneCopyText({ service, source: data.name, obstacle }),
  'replicas-stay': ({ service, data, waits }) => stayingText({ service, source: data.name, waits }),
  'one-node': ({ service, data }) => oneCopyText({ service, source: data.name }).replace(/^a/, 'A'),
  'image-with-data': ({ service, from, to, data }) =>
    `${service} changes its image from ${imageText(from)} to ${imageText(to)}. A rollback does not undo what that image does to the data in ${storages(data)}`,
  'database-emptied': ({ service, image }) =>
    `${service} runs the database ${imageText(withoutDigest(image))} without a volume, so its data is deleted with its task. To keep the data, save it with "shoal cp" first, and mount a named volume`,
  'files-deleted': ({ service, directories, isComplete }) =>
    `this deletes the files that ${service} has written outside its volumes, in ${list(directories.map(directoryText))}${isComplete ? '' : ', and possibly elsewhere'}. To keep them, save them with "shoal cp" first, and mount a named volume there`,
  'database-outside-volume': ({ service, setting, isEmptied }) =>
    isEmptied
      ? `${service} loses its data with its task, because ${setting} selects a directory outside its volumes. Dump the database first, and mount a named volume at that directory`
      : `${setting} of ${service} selects a directory outside its volumes, so every new task starts empty. Mount a named volume at that directory`,
  'postgres-mount-outdated': ({ service, major }) =>
    `${service} does not start with a mount at ${POSTGRES.layout.directory}, because PostgreSQL ${major} keeps its data in ${POSTGRES_HOME}/${major}/docker. Mount a volume at ${POSTGRES_HOME} instead. The data of an earlier version needs a dump and a restore`,
  'database-relocated': ({ service, setting, data }) =>
    `${service} no longer finds its data in ${storageText(data)}, because ${setting} changes where it looks. Restore the setting, unless you have moved the data`,
  'database-renamed': ({ service, hostname, data }) =>
    `${service} gets another host name, so RabbitMQ starts without its queues and users in ${storageText(data)}. To keep them, set "hostname: ${hostname}"`,
  'snapshot-ignored': ({ service, data }) =>
    `with --appendonly, ${service} starts without the keys of its snapshot in ${storageText(data)}, and later overwrites it. To keep them, first run "CONFIG SET appendonly yes" in the running server, and let it finish writing`,
  'initialization-skipped': ({ service, variables, hasScripts, data }) =>
    `${service} applies ${list([...variables, ...(hasScripts ? [`the scripts in ${SCRIPT_DIRECTORY}`] : [])])} only at its first start, so the existing database in ${storageText(data)} does not change. Make the same change with the database's client`,
  'secret-in-image': ({ service, paths, isServed }) =>
    `the image of ${service} contains the ${counted('secret file', paths)}${isServed ? ', which its web server can send to visitors' : ''}. Exclude such files in .dockerignore, and pass their values with env_file or secrets`,
  'port-published': ({ service, ports }) =>
    `${service} publishes the new ${counted('port', ports)}, which anyone who can reach a node can connect to`,
  'bind-conflict': ({ files, nodes, cause, choice }) =>
    [
      CONFLICTS[cause](shortList(files), list(nodes)),
      ...(choice === 'keep' ? ["The project's changes there are not applied"] : []),
      ...(choice === 'overwrite'
        ? ["The project's version overwrites what the tasks have written there"]
        : []),
    ].join('. '),
  'bind-unshipped': ({ source, reason }) => `no change in ${source} is applied: ${reason}`,
  'bind-outdated': ({ source, nodes }) =>
    `Replace the tasks that mount ${source}, because its files on ${list(nodes)} are outdated`,
  'host-dropped': ({ service, hosts }) =>
    `${service} no longer serves the ${counted('host name', hosts)}`,
  'variable-emptied': ({ service, variables }) =>
    `the ${counted('variable', variables)} of ${service} ${variables.length === 1 ? 'becomes' : 'become'} empty`,
  'value-overridden': ({ stack, variable }) =>
    `this deployment sets ${variable} to another value than the stored one, which existing data can need. To use the stored value, remove yours from the shell, the env file or the editor. To replace it, run "shoal env set ${variable} --stack ${stack}"`,
  'value-generated-for-data': ({ stack, service, variables, data }) =>
    `${service} gets a newly generated value for ${list(variables)}, but ${storages(data)} can already have data that needs an earlier one. If so, store that value with "shoal env set ${variables[0]} --stack ${stack}", and deploy again`,
  'change-overwritten': ({ service, differences, changedBy }) =>
    `this overwrites a change of ${service} ${changedBy ? `from release ${changedBy.release} by ${changedBy.user}` : 'that was made after the last release'}: ${differencesText(differences, true)}`,
  'project-runs-elsewhere': ({ environment, stack, other }) =>
    `the project already runs as the stack ${other}, which keeps running and keeps its data. ${stack} is a second stack, and its own volumes start empty. To make ${other} the environment ${environment} instead, add "x-environments: {${environment}: {stack: ${other}}}" to the Compose file`,
  'git-paused': ({ stack, branch, release }) =>
    `this ${release} pauses the deployments from the Git branch ${branch}, until you run "shoal git resume --stack ${stack}". The branch then replaces this ${release}`,
  unchecked: (fact) =>
    fact.check === 'bind-conflicts'
      ? `cannot check ${fact.source} of ${fact.service} for conflicts: ${fact.reason}. A file that a task has changed there is not updated`
      : `cannot check whether ${UNCHECKED[fact.check](fact.service)}: ${fact.reason}`,
  'other-env-files': ({ before, after }) =>
    `the variables come from ${envFiles(after)}, but ${before ? `the last deployment used ${envFiles(before)}` : 'the last release has other values, and no record of its env files'}. Check that this is the right stack and directory`,
  'data-carried': ({ service, stopped, path, from, to }) =>
    `Copy the data of ${service} at ${path} from ${storageText(from)} to ${storageText(to)}. All tasks of ${list(stopped)} stop for the last changes${from.kind === 'temporary' ? '' : ', and the original stays until you remove it'}`,
  'original-in-use': ({ service, from, to }) =>
    `${service} keeps using ${storageText(from)}, and will not see later writes to its copy in ${storageText(to)}. If it needs them, change its mount too`,
  'replication-ended': ({ volume, services }) =>
    `volume ${volume} is no longer replicated, so its data depends on one server. The tasks of ${list(services)} stop while it is converted, and the replicated volume stays until you remove it`,
  'replication-started': ({ volume, sizeBytes, isMeasured, stopped }) =>
    [
      `Replicate volume ${volume}, which takes ${isMeasured ? '' : 'twice the size of its data, and at least '}${formatBinarySize(sizeBytes, ' ')} on each of two nodes`,
      ...(stopped
        ? [
            `The tasks of ${list(stopped)} stop for the last changes, and the local volume stays until you remove it`,
          ]
        : []),
    ].join('. '),
  'replication-cost': ({ roundTripMs, fileNodes, unable }) =>
    [
      `Each write to a replicated volume waits for a round trip between two nodes${roundTripMs === undefined ? '' : `, which takes about ${roundTripMs} ms`}`,
      ...(fileNodes.length > 0
        ? [
            `On ${list(fileNodes)}, the copies are files on loop devices, which can hang if a server runs out of memory: set memory limits, and keep backups`,
          ]
        : []),
      ...unable.map((text) => `No copy can be on ${text}`),
    ].join('. '),
  'not-replicated': ({ volume, why, service = '' }) =>
    `${why === 'host-path' ? 'Host path' : 'Volume'} ${volume} is not replicated, because ${UNREPLICATED[why](service, volume)}`,
  'service-created': ({ service, differences }) =>
    withDetails(`Create ${service}`, differencesText(differences, false)),
  'service-updated': ({ service, differences }) =>
    withDetails(`Update ${service}`, differencesText(differences, true)),
  'service-removed': ({ service, differences }) =>
    withDetails(`Remove ${service}`, differencesText(differences, false)),
  'service-rerun': ({ service }) => `Run ${service} again, because it is a job or is not running`,
  'service-left-over': ({ service, profile }) =>
    profile
      ? `Keep ${service} unchanged, because its profile is not active. To update it, add --profile ${profile}`
      : `Keep ${service}, which is no longer in the Compose files. To remove it, add --prune`,
  'image-held': ({ service, image, heldBy }) =>
    `${service} keeps its image, although a newer ${image} exists, because ${heldBy === 'data' ? 'an upgrade can convert data' : 'of the pull policy'}. To update it, deploy with --pull always`,
  'database-without-volume': ({ service, image, isKept }) =>
    isKept
      ? `${service} runs the database ${imageText(withoutDigest(image))} without a named volume. A replica keeps only the data in an anonymous volume or a VOLUME of its image, until the service is removed. To keep its data longer, mount a volume with {{.Task.Slot}} in its name. For a cache, mount a tmpfs`
      : `${service} runs the database ${imageText(withoutDigest(image))} without a volume, so every new task starts empty. To keep its data, mount a named volume. For a cache, mount a tmpfs`,
};

/** Returns the text of a finding, without the prefix of its class. */
export function findingText<Code extends FindingCode>(finding: Finding<Code>): string {
  return printable(TEXTS[finding.code as Code](finding));
}

/** Returns how to decide a conflict. */
export function conflictRemedy(finding: Finding<'bind-conflict' | 'bind-unshipped'>): string {
  const { files, cause } =
    'files' in finding ? finding : { files: [finding.source], cause: undefined };
  const [only = '', second] = files;
  const path = second === undefined && /^[\w./-]+$/.test(only) ? only : 'PATH';
  const keep = `run the command with --keep-file ${path}`;
  if (cause === undefined) return `To deploy with the files that the volume has, ${keep}`;
  if (cause === 'database')
    return `Shoal never merges such a directory, so mount the changed files from another one. To deploy without these changes, ${keep}`;
  return `To keep the tasks' version, ${keep}. To replace it with the project's, use --overwrite-file ${path}${path === 'PATH' ? '. PATH is a file or a directory around it' : ''}`;
}

export function headingText({ cluster, stack, files = [] }: PlanHeading): string {
  const subject = stack === undefined ? 'Plan' : `Plan for stack ${stack}`;
  const origin = files.length === 0 ? '' : `, from ${list(files)}`;
  return printable(`${subject} on cluster ${cluster}${origin}`);
}

/** Returns the heading and one line for each finding. */
export function planLines(heading: PlanHeading, findings: readonly Finding[]): string[] {
  const { isBrief, columns } = heading;
  const full = byClass(isBrief ? withMergedUpdates(findings.map(briefFinding)) : findings);
  const shown = isBrief && columns ? full.map((one) => fitted(one, columns)) : full;
  const lines = shown.map((one) => PREFIXES[classOf(one)] + findingText(one));
  const isShortened = shown.some((one, at) => one !== full[at]);
  return [headingText(heading), ...lines, ...(isShortened ? [SHORTENED] : [])];
}

function fitted(finding: Finding, columns: number): Finding {
  const fits = (one: Finding) => findingText(one).length <= columns;
  if (finding.code !== 'service-created' || fits(finding)) return finding;
  const versions = shorterVersions(finding);
  return versions.find(fits) ?? versions.at(-1) ?? finding;
}

/** Merges equal updates, such as those of a web service and a worker that share a variable. */
function withMergedUpdates(findings: readonly Finding[]): Finding[] {
  const groups = Map.groupBy(findings, (one) =>
    one.code === 'service-updated' ? JSON.stringify(one.differences) : one,
  );
  return [...groups.values()].flatMap((group): Finding[] => {
    const updates = group.filter((one) => one.code === 'service-updated');
    const service = list(updates.map((one) => one.service));
    return updates[0] ? [{ ...updates[0], service }] : group;
  });
}

/** Returns the findings as `--format json` prints them. */
export function findingsJson(findings: readonly Finding[]): object[] {
  return byClass(findings).map((one) => ({ class: classOf(one), text: findingText(one), ...one }));
}

/** Returns why a release is refused and how to keep the data, or undefined if no finding is destructive. `copyRefusals` are the managers' reasons against `--keep-data`. */
export function refusalText(
  findings: readonly Finding[],
  copyRefusals: readonly string[] = [],
): string | undefined {
  const destructive = ofClass(findings, 'destructive');
  if (destructive.length === 0) return undefined;
  const count = destructive.length === 1 ? 'a destructive change' : 'destructive changes';
  return [
    `the plan has ${count}.`,
    ...new Set(destructive.flatMap((finding) => remedyText(finding) ?? [])),
    ...copyRefusals.map((refusal) => `With --keep-data: ${refusal}`),
    'To apply the plan as it is, add --allow-destructive.',
  ].join('\n');
}

/** Returns why a plan is not applied without a confirmation, or undefined if it can be. */
export function unconfirmedText(findings: readonly Finding[]): string | undefined {
  const effects = new Set(
    blockersOf(findings).map((one) => {
      if (one.code === 'unchecked') return 'can delete files that could not be checked';
      return concernOf(one) === 'exposure' ? 'exposes a sensitive port' : 'deletes data';
    }),
  );
  if (effects.size === 0) return undefined;
  return `this ${[...effects].join(' and ')}, and there is no terminal to ask on.\nTo accept that, add --yes.`;
}

/** Returns how to avoid the loss that a destructive finding describes. Without `canCopy`, the remedy omits `--keep-data`. */
export function remedyText(finding: Finding, canCopy = true): string | undefined {
  const text = remedyOf(finding, canCopy);
  return text && printable(text);
}

function remedyOf(finding: Finding, canCopy: boolean): string | undefined {
  if (finding.code === 'secret-returns')
    return `To keep the new value of secret ${finding.secret}, put it in the secret's file or variable, or declare the secret with "external: true" and "name: ${finding.secret}".`;
  if (finding.code === 'host-path-left')
    return `To keep the data of ${finding.service} at ${finding.path}, let it run on ${list(finding.nodes)}, or stop its writes and copy ${finding.data.name} to the new node first.`;
  if (finding.code === 'copy-replaced') {
    const { service, path, isStopped } = finding;
    const first = preparationText(service, isStopped);
    return `To keep the data of ${service} at ${path}, ${first}, ${saveText(service, path)}.`;
  }
  if (finding.code === 'service-renamed') {
    const { former, path, obstacle, stopsReplicas } = finding;
    const keep = `To keep the data of ${former} at ${path}`;
    if (!canCopy || (obstacle !== undefined && obstacle !== 'left-over'))
      return `${keep}, keep the service's name.`;
    const flags = ['--keep-data', stopsReplicas && '--allow-downtime', obstacle && '--prune'];
    return `${keep}, add ${flags.filter(Boolean).join(' ')}, which copies it to ${finding.service}, or keep the service's name.`;
  }
  if (finding.code !== 'data-replaced' && finding.code !== 'data-deleted') return undefined;
  const { service, path, to, obstacle, stopsReplicas, isStopped } = finding;
  const keep = `To keep the data of ${service} at ${path}`;
  const copy = saveText(service, path);
  const other = finding.code === 'data-deleted' ? copy : remountText(finding.from);
  if (obstacle === undefined && canCopy)
    return stopsReplicas
      ? `${keep}, add --keep-data --allow-downtime, which stops all of its tasks and copies it to ${storageText(to)}, or ${other}.`
      : `${keep}, add --keep-data, which copies it to ${storageText(to)}, or ${other}.`;
  if (obstacle === undefined || obstacle === 'not-writable') return `${keep}, ${other}.`;
  if (obstacle === 'needs-hosts' || obstacle === 'out-of-scope')
    return `${keep}, ask an administrator to apply this change. You cannot copy the data, because ${OBSTACLES[obstacle]}.`;
  const first = preparationText(service, isStopped);
  const ways = other === copy ? copy : `${other}, or ${first}, ${copy}`;
  const hint =
    obstacle === 'in-use' ? ' With a new name for the volume, --keep-data can copy it.' : '';
  return `${keep}, ${ways}. Shoal cannot copy it, because ${OBSTACLES[obstacle]}.${hint}`;
}

function saveText(service: string, path: string): string {
  return `save it with "shoal cp ${service}:${path} DIRECTORY", and copy it back after a deployment with --allow-destructive`;
}

/** Returns the step before `shoal cp`, which reads from a task. */
function preparationText(service: string, isStopped: true | undefined): string {
  return isStopped ? `start it with "shoal scale ${service}=1"` : 'stop its writes';
}

/** A Compose file does not name a directory inside a mount, or the volume of a bind or of an image's `VOLUME`. */
function remountText(from: Storage): string {
  const isInFile =
    from.subpath === '' && !isBindVolumeName(from.name) && !isAnonymousVolumeName(from.name);
  return isInFile ? `mount ${storageText(from)} there again` : 'restore the earlier mounts';
}

const OBSTACLES: Readonly<Record<CarryObstacle, string>> = {
  'not-writable': 'the new mount keeps no data',
  driver: 'one of the volumes is replicated, or has a driver or driver options',
  'node-template': 'the name of one of the volumes depends on the node',
  'in-use': 'the stack already mounts the new location',
  merge: 'the new location would get data from several places',
  'left-over': 'the old service keeps running',
  'needs-hosts': 'a copy from or to a host path requires the admin role or the "hosts" permission',
  'out-of-scope': 'one of the volumes is outside of the scope of this user or token',
  refused: 'the managers would refuse that',
};

function renameAdvice(obstacle: CarryObstacle | undefined): string {
  if (obstacle !== undefined && obstacle !== 'left-over')
    return `Shoal cannot copy that data, because ${OBSTACLES[obstacle]}`;
  return `If you have renamed the service, add --keep-data${obstacle ? ' and --prune' : ''}`;
}

/** Formats differences such as `image nginx:1 -> nginx:2; new variables A, B; healthcheck`. */
function differencesText(differences: readonly Difference[], showsKinds: boolean): string {
  const groups = Map.groupBy(differences, ({ kind, setting }) => `${kind} ${setting}`).values();
  return [...groups]
    .map((group) => {
      const [{ kind, setting } = { kind: 'changed', setting: '' }] = group;
      const prefix = showsKinds ? { added: 'new ', removed: 'no more ', changed: '' }[kind] : '';
      const items = group.map(itemText).filter(Boolean);
      if (items.length === 0) return prefix + setting;
      return (
        prefix + (/( at|s)$/.test(setting) ? `${setting} ${list(items)}` : counted(setting, items))
      );
    })
    .join('; ');
}

function itemText({ item, from, to }: Difference): string {
  const values =
    from && from === to ? `${from} (other options)` : [from, to].filter(Boolean).join(' -> ');
  return item && values ? `${item} = ${values}` : (item ?? values);
}
