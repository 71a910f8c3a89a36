/**
 * Parses the first line of /proc/stat, which sums all CPUs. Its fields are user, nice, system, idle, iowait, irq, softirq
 * and steal. Guest time is included in user.
 */
export function cpuTicksOf(stat: string): { all: number; idle: number } {
  const [line = ''] = stat.split('\n', 1);
  const ticks = line.split(/\s+/).slice(1, 9).map(Number);
  const [, , , idle = 0, waiting = 0] = ticks;
  return { all: ticks.reduce((sum, each) => sum + each, 0), idle: idle + waiting };
}
