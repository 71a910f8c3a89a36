import { readFile } from 'node:fs/promises';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { ProgramError, runChecked } from '../../../../shared/io/run-program.ts';
import type { ProcessRow, ProcessTable } from '../types.ts';

/** USER_HZ. On x86 and ARM, the kernel reports times in this unit regardless of its internal tick rate. */
const TICKS_PER_SECOND = 100;

const PS_ENV = { PATH: '/usr/sbin:/usr/bin:/sbin:/bin', LC_ALL: 'C', COLUMNS: '4096' };
const PS_MS = 10_000;

/** Returns a process table that reads /proc. */
export function processTable(): ProcessTable {
  return {
    async describe(pids) {
      const [uptime, passwd] = await Promise.all([
        readFile('/proc/uptime', 'utf8'),
        readFile('/etc/passwd', 'utf8').catch(() => ''),
      ]);
      const upSeconds = Number(uptime.split(' ')[0]);
      const users = new Map(
        passwd.split('\n').map((line) => {
          const [name = '', , uid = ''] = line.split(':');
          return [uid, name];
        }),
      );
      const rows = await Promise.all(pids.map((pid) => describe(pid, upSeconds, users)));
      return rows.filter((row) => row !== undefined);
    },
    async print(psArgs, pids) {
      const ps = (args: readonly string[]) =>
        runChecked('ps', args, { env: PS_ENV, timeoutMs: PS_MS });
      // Some options, such as f, cannot be combined with a list of pids. In that case, list all processes.
      return await ps([...psArgs, `-q${pids.join(',')}`])
        .catch(() => ps(psArgs))
        .catch((error: NodeJS.ErrnoException) => {
          const result = error instanceof ProgramError ? error.result : undefined;
          const [errorLine] = (result?.stderr ?? '').trim().split('\n');
          const reason =
            error.code === 'ENOENT' ? 'not found on this host: install procps' : errorLine;
          // ps exits with 1 for options that it does not accept.
          const code = result?.status === 1 ? 'invalid-argument' : 'internal';
          throw new ShoalError(code, `ps: ${reason || messageOf(error)}`, { cause: error });
        });
    },
  };
}

async function describe(
  pid: number,
  upSeconds: number,
  users: ReadonlyMap<string, string>,
): Promise<ProcessRow | undefined> {
  const read = (name: string) => readFile(`/proc/${pid}/${name}`, 'utf8').catch(() => undefined);
  const [stat, status, cmdline] = await Promise.all([
    read('stat'),
    read('status'),
    read('cmdline'),
  ]);
  if (stat === undefined || status === undefined) return undefined; // The process has exited.
  // The name in parentheses can contain spaces and parentheses, so count fields from the last closing one.
  const close = stat.lastIndexOf(')');
  const name = stat.slice(stat.indexOf('(') + 1, close);
  const fields = stat.slice(close + 2).split(' ');
  const number = (field: number) => Number(fields[field - 3] ?? 0); // proc(5) numbers fields from 1, and the state is field 3.
  const cpuSeconds = (number(14) + number(15)) / TICKS_PER_SECOND;
  const aliveSeconds = Math.max(upSeconds - number(22) / TICKS_PER_SECOND, 0.01);
  const uid = /^Uid:\s+(\d+)/m.exec(status)?.[1] ?? '';
  const terminal = number(7);
  return {
    user: users.get(uid) ?? uid,
    pid,
    parentPid: number(4),
    cpuPercent: (cpuSeconds / aliveSeconds) * 100,
    startedAt: Date.now() / 1000 - aliveSeconds,
    tty: terminal === 0 ? '?' : `pts/${terminal & 0xff}`,
    cpuSeconds,
    command: cmdline?.replaceAll('\0', ' ').trim() || `[${name}]`,
  };
}
