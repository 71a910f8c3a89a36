import { humanSize } from '../../../../shared/docker/size.ts';

/** Formats a progress bar that is 50 characters wide, such as `[=====>     ]  1.5MB/3MB`. */
export function progressBar(current: number, total: number): string {
  if (total <= 0) return humanSize(current).padStart(8);
  const marks = Math.min(50, Math.floor((current / total) * 50));
  const bar = marks === 50 ? '='.repeat(50) : `${'='.repeat(marks)}>`;
  return `[${bar.padEnd(51)}]  ${humanSize(current)}/${humanSize(total)}`;
}
