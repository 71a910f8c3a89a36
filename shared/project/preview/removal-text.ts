// Describes the data that the removal of a stack deletes or keeps, for the CLI and the dashboard.
import type { ReleaseJson } from '../../docker/api/release.ts';
import type { StackDataJson, StackVolumeJson } from '../../docker/api/stack-data.ts';
import { formatBinarySize } from '../../docker/size.ts';
import { messageOf } from '../../errors.ts';
import type { ClusterApi } from '../steps/apply.ts';
import { followedBranch, stackPath } from '../steps/release.ts';

export function ownVolumes({ Volumes }: StackDataJson): StackVolumeJson[] {
  return Volumes.filter(({ KeptBecause }) => KeptBecause === undefined);
}

/** Returns what every removal of a stack deletes besides its objects. Call it before the removal. */
export async function historyLines(api: ClusterApi, stack: string): Promise<string[]> {
  const path = `${stackPath(stack)}/releases`;
  try {
    const releases = await api.get<ReleaseJson[]>(path);
    const [newest] = releases;
    if (newest === undefined) return [];
    const [{ Source, SourceWithheld }, git] = await Promise.all([
      api.get<ReleaseJson>(`${path}/${newest.Number}?source=1`),
      followedBranch(api, stack),
    ]);
    const files = Object.keys({ ...Source?.Files, ...Source?.EnvFiles });
    const variables = Object.keys(Source?.Variables ?? {});
    const parts = [
      files.length > 0 && `the cluster's copy of ${files.join(', ')}`,
      variables.length > 0 && `the variables ${variables.join(', ')} of those files`,
      SourceWithheld && "the cluster's copy of its Compose files and their variables",
    ].filter(Boolean);
    const count = releases.length === 1 ? '1 release' : `${releases.length} releases`;
    return [
      `The history of stack ${stack} (${count}) is deleted${parts.length > 0 ? `, with ${parts.join(' and ')}` : ''}.`,
      ...(git ? [`Stack ${stack} stops following the Git branch ${git.Settings.Branch}.`] : []),
    ];
  } catch (error) {
    return [
      `The history of stack ${stack} is deleted with its stored files and variables, which cannot be listed: ${messageOf(error)}`,
    ];
  }
}

/** Returns the list that the user confirms before `stack rm --volumes`. */
export function deletionLines(stack: string, data: StackDataJson): string[] {
  const own = ownVolumes(data);
  if (own.length === 0)
    return [
      `Stack ${stack} has no volumes of its own.`,
      ...valueDeletionLines(stack, data),
      ...sparedLines(data),
      ...unaskedLines(data),
    ];
  return [
    `These volumes of stack ${stack} will be deleted with all their data. Their backups are kept.`,
    ...own.flatMap((one) => copyLines(one, data)),
    ...data.SilentNodes.map(
      (node) =>
        `Node ${node} does not respond. Its copies of these volumes will be deleted when it returns.`,
    ),
    ...valueDeletionLines(stack, data),
    ...sparedLines(data),
  ];
}

/** Returns what a removal without `--volumes` has left. */
export function keptLines(stack: string, data: StackDataJson): string[] {
  const own = ownVolumes(data);
  const heading = `These volumes of stack ${stack} are kept. To delete them, run "shoal stack rm --volumes ${stack}".`;
  return [
    ...(own.length > 0 ? [heading, ...own.flatMap((one) => copyLines(one, data))] : []),
    ...sparedLines(data),
    ...(data.Volumes.length > 0 ? unaskedLines(data) : []),
    ...(data.Values
      ? [
          `The stored values of stack ${stack} are kept${own.length > 0 ? ' with the volumes.' : `. ${valueRemedy(stack)}`}`,
        ]
      : []),
  ];
}

/** Returns one line for each node that is down and has not deleted its copies. */
export function postponedLines({ Pending }: StackDataJson): string[] {
  const down = Map.groupBy(
    Pending.filter(({ NodeDown }) => NodeDown),
    ({ Node }) => Node,
  );
  return [...down].map(
    ([node, all]) =>
      `node ${node} is down, and deletes its copies of ${all.map(({ Volume }) => Volume).join(', ')} when it returns. If you remove the node before that, they stay on its disk`,
  );
}

export function pendingText({ Volume, Node, Problem }: StackDataJson['Pending'][number]): string {
  return `volume ${Volume}${Node && ` on ${Node}`}${Problem && `: ${Problem}`}`;
}

/** Reports whether `stack rm --volumes` deletes stored values. */
export function deletesValues({ Values }: StackDataJson): boolean {
  return Values !== undefined && Values.KeptBecause === undefined;
}

const valueRemedy = (stack: string) =>
  `To delete them, run "shoal env unset --all --stack ${stack}".`;

function valueDeletionLines(stack: string, { Values }: StackDataJson): string[] {
  if (Values === undefined) return [];
  return [
    Values.KeptBecause === undefined
      ? `These stored values will be deleted: ${Values.Names.join(', ')}. If you have saved the data yourself, also save them with "shoal env --stack ${stack} --output FILE".`
      : `The stored values are kept, because ${Values.KeptBecause}. ${valueRemedy(stack)}`,
  ];
}

function copyLines({ Name, Copies }: StackVolumeJson, { SilentNodes }: StackDataJson): string[] {
  if (Copies.length === 0)
    return [`  ${Name} (no ${SilentNodes.length > 0 ? 'responding ' : ''}node has a copy)`];
  return Copies.map(({ Name, Node, UsedBytes }) => {
    const unknown = SilentNodes.includes(Node) ? ' (size unknown)' : '';
    const size = UsedBytes === undefined ? unknown : ` (${formatBinarySize(UsedBytes, ' ')})`;
    return `  ${Name}${Node && ` on ${Node}`}${size}`;
  });
}

function sparedLines({ Volumes, HostPaths }: StackDataJson): string[] {
  return [
    ...Volumes.flatMap(({ Name, KeptBecause }) =>
      KeptBecause === undefined ? [] : `Volume ${Name} is kept, because ${KeptBecause}.`,
    ),
    ...HostPaths.map((path) => `Host path ${path} is kept.`),
  ];
}

function unaskedLines({ SilentNodes }: StackDataJson): string[] {
  return SilentNodes.map(
    (node) => `Node ${node} does not respond, and can have more volumes of the stack.`,
  );
}
