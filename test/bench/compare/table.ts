import { median } from '../scale/measure.ts';

/** A round is discarded if the hypervisor took more than this share of the cores' time from any system. */
const MAX_STOLEN_SHARE = 0.05;

/** One system's part of a round. */
export type Turn = Readonly<{ figures: ReadonlyMap<string, number>; stolenShare: number }>;
/** The turns of a round, by the name of the system. */
export type Round = ReadonlyMap<string, Turn>;

export function isDiscarded(round: Round): boolean {
  return round.values().some(({ stolenShare }) => stolenShare > MAX_STOLEN_SHARE);
}

function cellOf(values: readonly number[]): string {
  if (values.length === 0) return '';
  const middle = median(values);
  const text = (value: number) => value.toFixed(middle < 10 ? 2 : middle < 100 ? 1 : 0);
  if (values.length === 1) return text(middle);
  return `${text(middle)} (${text(Math.min(...values))} to ${text(Math.max(...values))})`;
}

/**
 * Returns the lines of a Markdown table with medians and ranges. Each ratio divides two figures of the same round, so
 * that a drift in the machine's speed cancels out.
 */
export function tableOf(
  rounds: readonly Round[],
  own: string,
  baselines: readonly string[],
): string[] {
  const titles = new Set(rounds.flatMap((round) => [...(round.get(own)?.figures.keys() ?? [])]));
  const rows = [...titles].map((title) => {
    const figure = (round: Round, system: string) => round.get(system)?.figures.get(title);
    const measured = rounds.filter((round) => figure(round, own) !== undefined);
    const kept = measured.filter((round) => !isDiscarded(round));
    const values = (system: string) => kept.flatMap((round) => figure(round, system) ?? []);
    const ratios = (system: string) =>
      kept.map((round) => Number(figure(round, own)) / Number(figure(round, system)));
    return [
      title,
      `${kept.length} of ${measured.length}`,
      cellOf(values(own)),
      ...baselines.flatMap((name) => [
        cellOf(values(name)),
        cellOf(ratios(name).filter(Number.isFinite)),
      ]),
    ];
  });
  const header = [
    'lower is better',
    'rounds',
    own,
    ...baselines.flatMap((name) => [name, 'ratio']),
  ];
  return [header, header.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`);
}
