// Groups the copies of the overview into the rows that `shoal volume ls` and the dashboard show.
import type { VolumeRowJson } from '../docker/api/volume-overview.ts';
import { formatBinarySize } from '../docker/size.ts';
import { volumeTexts } from './row-text.ts';

const MAX_LISTED_NODES = 6;

/** A row of the list. `summary` has the figures and services of all `copies` together. */
export type ListedVolume = Readonly<{
  summary: VolumeRowJson;
  /** The text of the column with the nodes. */
  nodes: string;
  copies: readonly VolumeRowJson[];
}>;

/** Returns a row for each copy. */
export function listedCopies(rows: readonly VolumeRowJson[]): ListedVolume[] {
  return rows.map((row) => ({ summary: row, nodes: volumeTexts(row).nodes, copies: [row] }));
}

/** Returns a row for each volume, without the copies that `replacedCopies` returns. */
export function listedVolumes(rows: readonly VolumeRowJson[]): ListedVolume[] {
  const groups = Map.groupBy(
    rows.filter(({ ReplacedBy }) => ReplacedBy === undefined),
    ({ ID, Name, Driver }) => ID || `${Driver}/${Name}`,
  );
  return [...groups.values()].flatMap((copies) => {
    const [first, second] = copies.toSorted((a, b) => Number(isIdle(a)) - Number(isIdle(b)));
    if (first === undefined || second === undefined) return listedCopies(copies);
    return { summary: summaryOf(first, copies), nodes: nodesText(copies), copies };
  });
}

/** Returns the outdated copies that `shoal volume rm --outdated` removes. */
export function replacedCopies(rows: readonly VolumeRowJson[]): VolumeRowJson[] {
  return rows.filter(({ ReplacedBy }) => ReplacedBy !== undefined);
}

/** Returns the names of the volumes that have replaced the copies. */
export function replacingNames(copies: readonly VolumeRowJson[]): string[] {
  return [...new Set(copies.flatMap(({ ReplacedBy }) => ReplacedBy ?? []))].sort();
}

/** Returns a text such as "3 outdated copies of 2 volumes (1.5GiB)". */
export function replacedText(copies: readonly VolumeRowJson[]): string {
  const names = replacingNames(copies);
  const sizes = copies.flatMap(({ UsedBytes, SizeBytes }) => UsedBytes ?? SizeBytes ?? []);
  const bound = sizes.length < copies.length ? 'at least ' : '';
  const size = sizes.length > 0 ? ` (${bound}${formatBinarySize(sum(sizes))})` : '';
  const subject = copies.length === 1 ? '1 outdated copy' : `${copies.length} outdated copies`;
  return `${subject} of ${names.length === 1 ? `volume ${names[0]}` : `${names.length} volumes`}${size}`;
}

const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0);

/** Reports whether services use other copies instead of this one. */
function isIdle({ Copy }: VolumeRowJson): boolean {
  return Copy !== undefined && Copy !== 'current';
}

/** Lists the copies in use, and then the others. Each list is shortened separately, so that no kind of copy is hidden. */
function nodesText(copies: readonly VolumeRowJson[]): string {
  const byState = Map.groupBy(
    copies.toSorted((a, b) => Number(isIdle(a)) - Number(isIdle(b))),
    ({ Copy }) => Copy,
  );
  return [...byState]
    .flatMap(([state, some]) => {
      const texts = some.map((row) => volumeTexts(row).nodes);
      if (texts.length <= MAX_LISTED_NODES) return texts;
      const more = `${texts.length - MAX_LISTED_NODES + 1} more${state ? ` (${state})` : ''}`;
      return [...texts.slice(0, MAX_LISTED_NODES - 1), more];
    })
    .join(', ');
}

/** The summary has the worst health and the oldest last backup among the copies in use. */
function summaryOf(first: VolumeRowJson, copies: readonly VolumeRowJson[]): VolumeRowJson {
  const { UsedBytes: _used, Unused: _unused, ...common } = first;
  const sizes = copies.flatMap(({ UsedBytes }) => UsedBytes ?? []);
  const used = isIdle(first) ? copies : copies.filter((row) => !isIdle(row));
  const reported =
    used.find(({ Health }) => Health !== 'healthy') ?? used.find(({ Message }) => Message);
  const users = new Map(copies.flatMap(({ Users = [] }) => Users).map((one) => [one.Service, one]));
  const backupAtMs = ({ Backup }: VolumeRowJson) =>
    Backup?.Omitted === 'unwritten' ? Number.MAX_SAFE_INTEGER : (Backup?.LastAtMs ?? 0);
  const [{ Backup } = first] = used.toSorted((a, b) => backupAtMs(a) - backupAtMs(b));
  return {
    ...common,
    ...(sizes.length > 0 && { UsedBytes: sum(sizes) }),
    ...(reported && {
      Health: reported.Health,
      Message: `on ${reported.Nodes[0]?.Hostname}, ${reported.Message}`,
    }),
    ...(first.Users && { Users: [...users.values()] }),
    ...(copies.every(({ Unused }) => Unused) && { Unused: true }),
    ...(Backup && { Backup }),
  };
}
