// Measures the cost of an idle cluster by process and thread. Requires root.
// Usage: node test/bench/idle.ts [--name CLUSTER] [--seconds 60] [--settle 20]
// Without --name, it creates a local cluster of three hosts and removes it afterwards. For each thread, it prints the
// share of one core and the wake-ups per second (voluntary context switches). For each host, it prints the packets on
// the link to the other hosts, the TCP segments including loopback, and the read and write system calls.
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';

const { values } = parseArgs({
  options: {
    name: { type: 'string' },
    seconds: { type: 'string', default: '60' },
    settle: { type: 'string', default: '20' },
  },
});
const localCluster = join(import.meta.dirname, '../../deploy/local-cluster');
const cluster = values.name ?? 'idlebnch';
const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
const ask = (...words: string[]) =>
  execFileSync(localCluster, [...words, '--name', cluster], { encoding: 'utf8' })
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => line.split(' '));

/** Cumulative counters. */
type Counts = { cpuMs: number; wakes: number };
type HostCounts = {
  /** Time of the sample. Each host has its own, because sampling a host can take seconds on a busy machine. */
  atMs: number;
  cpuMs: number;
  threads: Map<string, Counts>;
  packets: number;
  segments: number;
  calls: number;
};

function threadsOf(pid: string): [string, Counts][] {
  return readdirSync(`/proc/${pid}/task`).map((thread) => {
    const folder = `/proc/${pid}/task/${thread}`;
    const [ranNs] = readFileSync(`${folder}/schedstat`, 'utf8').split(' ');
    const wakes = /^voluntary_ctxt_switches:\s+(\d+)/m.exec(
      readFileSync(`${folder}/status`, 'utf8'),
    );
    const name = readFileSync(`${folder}/comm`, 'utf8').trim();
    return [name, { cpuMs: Number(ranNs) / 1e6, wakes: Number(wakes?.[1]) }];
  });
}

/** Returns a TCP counter from /proc/net/snmp, which has one line of names and one line of values. */
function tcpCount(text: string, column: string): number {
  const [names = [], counts = []] = text
    .split('\n')
    .filter((line) => line.startsWith('Tcp:'))
    .map((line) => line.split(/\s+/));
  return Number(counts[names.indexOf(column)]);
}

function look(host: string): HostCounts {
  const threads = new Map<string, Counts>();
  let calls = 0;
  let anyPid = '';
  for (const [kind = '', pid = ''] of ask('pids', '--host', host)) {
    if (kind === 'workload') continue;
    try {
      const io = readFileSync(`/proc/${pid}/io`, 'utf8');
      for (const [, count] of io.matchAll(/^sysc[rw]: (\d+)/gm)) calls += Number(count);
      for (const [name, counts] of threadsOf(pid)) {
        const sum = threads.get(`${kind} ${name}`) ?? { cpuMs: 0, wakes: 0 };
        sum.cpuMs += counts.cpuMs;
        sum.wakes += counts.wakes;
        threads.set(`${kind} ${name}`, sum);
      }
      if (kind === 'shoald') anyPid = pid;
    } catch {
      // The process exited while it was being read. The host's total still includes its usage.
    }
  }
  const link = /eth0:\s+\d+\s+(\d+)(?:\s+\d+){7}\s+(\d+)/.exec(
    readFileSync(`/proc/${anyPid}/net/dev`, 'utf8'),
  );
  const tcp = readFileSync(`/proc/${anyPid}/net/snmp`, 'utf8');
  return {
    atMs: performance.now(),
    cpuMs: Number(ask('cpu', '--host', host)[0]?.[0]) * 1_000,
    threads,
    packets: Number(link?.[1]) + Number(link?.[2]),
    segments: tcpCount(tcp, 'InSegs') + tcpCount(tcp, 'OutSegs'),
    calls,
  };
}

const percent = (ms: number, seconds: number) => `${(ms / seconds / 10).toFixed(2)} %`;
const rate = (count: number, seconds: number) => (count / seconds).toFixed(1);

try {
  if (values.name === undefined) ask('up');
  await pause(Number(values.settle) * 1_000);
  const hosts = ask('status').map(([host = '']) => host);
  const before = hosts.map(look);
  await pause(Number(values.seconds) * 1_000);
  let wholeRatio = 0;
  for (const [i, host] of hosts.entries()) {
    const then = before[i];
    if (then === undefined) continue;
    const now = look(host);
    const seconds = (now.atMs - then.atMs) / 1_000;
    wholeRatio += (now.cpuMs - then.cpuMs) / seconds / 1_000;
    const traffic = `${rate(now.packets - then.packets, seconds)} packets, ${rate(now.segments - then.segments, seconds)} segments, ${rate(now.calls - then.calls, seconds)} reads and writes a second`;
    console.log(`${host}: ${percent(now.cpuMs - then.cpuMs, seconds)} of a core, ${traffic}`);
    const used = [...now.threads].map(([name, { cpuMs, wakes }]) => {
      const old = then.threads.get(name) ?? { cpuMs: 0, wakes: 0 };
      return { name, cpuMs: cpuMs - old.cpuMs, wakes: wakes - old.wakes };
    });
    for (const { name, cpuMs, wakes } of used.sort((a, b) => b.cpuMs - a.cpuMs)) {
      if (wakes > 0)
        console.log(
          `  ${name.padEnd(32)} ${percent(cpuMs, seconds).padStart(8)} ${rate(wakes, seconds).padStart(8)}/s`,
        );
    }
  }
  console.log(`all hosts: ${(wholeRatio * 100).toFixed(2)} % of a core`);
} finally {
  if (values.name === undefined) ask('down');
}
