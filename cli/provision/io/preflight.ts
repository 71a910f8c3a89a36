import { messageOf } from '../../../shared/errors.ts';
import type { Address } from '../../../shared/net/address.ts';
import type { SshTarget } from '../../engine/io/ssh.ts';
import { checkServer, type Finding, type Intent, problem } from '../checks.ts';
import { diskProblemScript } from '../replication-scripts.ts';
import { connect, inspect, report, type Server } from './server.ts';
import type { Shell } from './shell.ts';

export type Preflight = Omit<Intent, 'managers'> &
  Readonly<{
    managers: readonly Address[];
    advertise: string | undefined;
    skipped: readonly string[];
    disk: string | undefined;
    /** Runs the checks that involve several machines. */
    examine?(servers: readonly Server[]): Promise<Examined>;
  }>;

/** `servers` replaces the examined servers, because their addresses can have changed. */
export type Examined = Readonly<{
  servers: readonly Server[];
  findings: readonly (Finding & Readonly<{ target: SshTarget }>)[];
}>;

/** Connects to the servers and checks them. Runs `work` only if none has a problem, and then closes the connections. */
export async function withCheckedServers<T>(
  targets: readonly SshTarget[],
  preflight: Preflight,
  work: (servers: readonly Server[]) => Promise<T>,
): Promise<T> {
  const shells: Shell[] = [];
  const findings = new Map<SshTarget, readonly Finding[]>();
  const unreachable = (target: SshTarget) => (error: unknown) => {
    const remedy = 'check that "ssh" can log in to the server';
    findings.set(target, problem('ssh', messageOf(error).replace(/\s*\n/g, ' '), remedy));
    return undefined;
  };
  try {
    const inspections: Promise<Server | undefined>[] = [];
    // Log in to one server at a time, because the prompts for host keys and passwords share the terminal.
    for (const target of targets) {
      report({ target }, 'checking the server');
      const shell = await connect(target).catch(unreachable(target));
      if (shell === undefined) continue;
      shells.push(shell);
      const { managers, advertise } = preflight;
      inspections.push(inspect(target, shell, managers, advertise).catch(unreachable(target)));
    }
    const inspected = (await Promise.all(inspections)).filter((server) => server !== undefined);
    const examined = await preflight.examine?.(inspected);
    const servers = examined?.servers ?? inspected;
    const intent = { ...preflight, managers: preflight.managers.map(({ host }) => host) };
    for (const server of servers) {
      const others = servers.filter((other) => other !== server);
      const ofPaths = examined?.findings.filter(({ target }) => target === server.target) ?? [];
      findings.set(server.target, [
        ...checkServer(server, others, intent),
        ...ofPaths,
        ...(await checkDisk(server, preflight.disk)),
      ]);
    }
    const count = targets
      .map((target) => show(target, findings.get(target) ?? [], preflight.skipped))
      .reduce((sum, one) => sum + one);
    if (count > 0) {
      throw new Error(`found ${count} problem${count === 1 ? '' : 's'}. No server was changed`);
    }
    return await work(servers);
  } finally {
    for (const shell of shells) shell.close();
  }
}

async function checkDisk({ shell, facts }: Server, disk: string | undefined): Promise<Finding[]> {
  if (disk === undefined || !facts.isRoot) return [];
  const text = (await shell.run(diskProblemScript(disk))).trim();
  const remedy = 'name an empty disk or partition, or omit --replication-disk to use files';
  return text === '' ? [] : problem('replication', text, remedy);
}

/** Prints a server's findings, and returns the number of problems. */
function show(target: SshTarget, findings: readonly Finding[], skipped: readonly string[]): number {
  const isProblem = ({ level, check }: Finding) => level === 'problem' && !skipped.includes(check);
  for (const one of findings) {
    report({ target }, `${isProblem(one) ? 'PROBLEM' : 'warning'} ${one.check}: ${one.text}`);
    report({ target }, `  -> ${one.remedy}`);
  }
  return findings.filter(isProblem).length;
}
