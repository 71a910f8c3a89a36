import type { KernelFiles } from '../../agent/containers/capacity/reading.ts';
import { MIB } from '../../shared/docker/units.ts';

/** The memory and cgroup files of a host. Sizes are in MiB. */
export class FakeKernel implements KernelFiles {
  readonly cgroupVersion: 1 | 2;
  readonly texts = new Map<string, string>();
  total = 4000;
  available = 3900;
  oomKills = 0;
  ticks = { busy: 0, idle: 0 };

  constructor(cgroupVersion: 1 | 2) {
    this.cgroupVersion = cgroupVersion;
  }

  proc(name: string): string {
    if (name === 'stat') return `cpu  ${this.ticks.busy} 0 0 ${this.ticks.idle} 0 0 0 0\n`;
    if (name === 'vmstat') return `pgfault 7\noom_kill ${this.oomKills}\n`;
    return `MemTotal: ${this.total << 10} kB\nMemFree: 1 kB\nMemAvailable: ${this.available << 10} kB\n`;
  }

  cgroup(_controller: string, path: string, file: string): string {
    return this.texts.get(`${path}/${file}`) ?? '';
  }

  limit(path: string, mebibytes: number | undefined): void {
    const bytes = mebibytes && mebibytes * MIB;
    if (this.cgroupVersion === 2) this.texts.set(`${path}/memory.max`, `${bytes ?? 'max'}\n`);
    else this.texts.set(`${path}/memory.limit_in_bytes`, `${bytes ?? '9223372036854771712'}\n`);
  }

  /** Sets a cgroup's anonymous memory. The cgroup also has page cache, which must not count. */
  use(path: string, mebibytes: number): void {
    const [anonymous, cache] = this.cgroupVersion === 2 ? ['anon', 'file'] : ['total_rss', 'cache'];
    this.texts.set(`${path}/memory.stat`, `${anonymous} ${mebibytes * MIB}\n${cache} ${MIB}\n`);
  }
}
