import { isOutsideError } from '../../../shared/reasons/outside.ts';
import { PROXY_PROBLEM_PREFIX } from '../../network/proxy/attachment.ts';
import { containerFinding } from './container-findings.ts';
import { ok, problem, warning } from './finding.ts';
import { withFirewallFindings } from './firewall-findings.ts';
import { kernelFindings } from './kernel-findings.ts';
import { libraryFindings } from './library-findings.ts';
import { networkFindings } from './network-findings.ts';
import type {
  ClusterNode,
  Finding,
  HostCheck,
  NetworkCheck,
  OverlayPath,
  ReachedManager,
} from './types.ts';

const GIB = 1024 ** 3;
const MIN_KERNEL = [4, 18] as const;
/** Thresholds for clock skew. A leader change shortens or extends running timeouts by the skew. */
const CLOCK_WARNING_MS = 1_000;
const CLOCK_PROBLEM_MS = 30_000;

const LEVELS = ['problem', 'warning', 'ok'] as const;

/** Evaluates the collected facts and returns the findings, most severe first. */
export function findings(check: HostCheck): Finding[] {
  const found = [
    kernel(check),
    ...kernelFindings(check.kernelFeatures),
    ...(check.container ? [containerFinding(check.container)] : []),
    ...disk(check),
    clock(check),
    ...libraryFindings(check.outdatedProcesses ?? []),
    ...check.warnings.map(hostWarning),
    ...(check.proxyProblem === undefined
      ? haproxyFindings('this host', check.haproxyProblem)
      : [proxyProblem(check.proxyProblem)]),
    ...(check.cluster === undefined ? [] : clusterFindings(check.cluster, check.network?.mesh)),
    ...(check.network === undefined ? [] : networkFindings(check.network)),
  ];
  return withFirewallFindings(found, check.flows ?? []).sort(byLevel);
}

export function byLevel(a: Finding, b: Finding): number {
  return LEVELS.indexOf(a.level) - LEVELS.indexOf(b.level);
}

function hostWarning(text: string): Finding {
  return warning('host', text, 'fix the cause of this warning');
}

function proxyProblem(text: string): Finding {
  const remedy = isOutsideError('port-in-use', text)
    ? 'stop the process or container that uses the port, or choose other ports or nodes with "shoal route proxy update"'
    : 'fix the cause; Shoal retries automatically';
  return problem('proxy', `this host ${text}`, remedy);
}

/** Warns before the first route exists. Afterwards, the proxy's own problem is reported instead. */
function haproxyFindings(host: string, text: string | undefined): Finding[] {
  if (text === undefined) return [];
  const remedy =
    'fix the cause on that host, or exclude it with "shoal route proxy update --constraint"';
  return [warning('proxy', `${host} ${PROXY_PROBLEM_PREFIX}${text}`, remedy)];
}

function kernel({ kernelVersion }: HostCheck): Finding {
  const text = `Linux ${kernelVersion}`;
  return isBefore(kernelVersion, MIN_KERNEL)
    ? problem('kernel', `${text} is older than ${MIN_KERNEL.join('.')}`, 'upgrade the kernel')
    : ok('kernel', text);
}

function disk({ disk: { path, freeBytes, totalBytes, freeFilesRatio } }: HostCheck): Finding[] {
  const free = `${(freeBytes / GIB).toFixed(1)} GiB free at ${path}`;
  const remedy = 'run "shoal node df" to see what uses the disk, or enlarge it';
  const found: Finding[] = [];
  if (freeBytes < GIB) found.push(problem('disk', `only ${free}`, remedy));
  else if (freeBytes < totalBytes / 10) found.push(warning('disk', `only ${free}`, remedy));
  else found.push(ok('disk', free));
  if (freeFilesRatio < 0.05) {
    found.push(warning('disk', `the file system of ${path} is running out of inodes`, remedy));
  }
  return found;
}

function clock({ isClockSynchronized, cluster }: HostCheck): Finding {
  const remedy = 'run chrony or systemd-timesyncd on each host';
  const largestSkew = (cluster?.managers ?? [])
    .map((manager) => ({ ...manager, byMs: minClockSkewMs(manager) }))
    .sort((a, b) => b.byMs - a.byMs)[0];
  if (largestSkew !== undefined && largestSkew.byMs >= CLOCK_WARNING_MS) {
    const seconds = (Math.abs(largestSkew.clockAheadMs ?? 0) / 1000).toFixed(1);
    const text = `the clocks of this host and ${largestSkew.address} differ by ${seconds} s`;
    const level = largestSkew.byMs >= CLOCK_PROBLEM_MS ? problem : warning;
    return level('clock', text, remedy);
  }
  if (isClockSynchronized === false) {
    return warning('clock', 'the clock is not synchronized', remedy);
  }
  return ok(
    'clock',
    largestSkew === undefined
      ? 'no manager to compare the clock with'
      : 'the clock is in sync with the managers',
  );
}

/** Returns the minimum clock difference to a manager, after allowing for the measurement error. */
function minClockSkewMs({ clockAheadMs = 0, errorMs = 0 }: ReachedManager): number {
  return Math.max(0, Math.abs(clockAheadMs) - errorMs);
}

function clusterFindings(
  cluster: NonNullable<HostCheck['cluster']>,
  mesh: NetworkCheck['mesh'],
): Finding[] {
  if (cluster.isLocked) {
    return [
      problem('cluster', 'this manager is locked', 'run "shoal node unlock --key-file FILE"'),
    ];
  }
  // The routes to the containers of a node stay while it is down.
  const down = (mesh ?? []).flatMap(({ downAddresses = [] }) => downAddresses);
  const paths = cluster.overlay.filter(({ host, isOpen }) => isOpen || !down.includes(host));
  return [
    ...cluster.managers.map(({ address, error }) =>
      error === undefined
        ? ok('managers', `${address} is reachable`)
        : {
            ...problem(
              'managers',
              `${address} is unreachable: ${error}`,
              "open the manager's TCP port between all hosts, and check that shoald is running on the manager",
            ),
            address,
          },
    ),
    ...paths.map((path) => overlay(path, mesh !== undefined)),
    ...(cluster.nodes === undefined ? [] : nodeFindings(cluster.nodes)),
  ];
}

function overlay({ host, isOpen, isEncrypted }: OverlayPath, hasMesh: boolean): Finding {
  const containers = isEncrypted ? 'containers on encrypted networks' : 'containers';
  if (isOpen) return ok('overlay', `${containers} on this host can reach containers on ${host}`);
  const port = isEncrypted ? '4790 (or --data-path-port + 1)' : '4789 (or --data-path-port)';
  const finding = problem(
    'overlay',
    `${containers} on this host cannot reach containers on ${host}`,
    hasMesh
      ? 'see the findings about the mesh on both hosts'
      : `open UDP port ${port} between all hosts`,
  );
  return { ...finding, address: host };
}

/** Returns advice about the set of nodes. Their faults are in the managers' list of problems. */
function nodeFindings(nodes: readonly ClusterNode[]): Finding[] {
  const found = nodes.flatMap(({ hostname, haproxyProblem }) =>
    haproxyFindings(hostname, haproxyProblem),
  );
  const managers = nodes.filter(({ isManager }) => isManager);
  const unreachable = managers.filter(({ isReachable }) => !isReachable);
  const spare = Math.floor((managers.length - 1) / 2) - unreachable.length;
  if (managers.length === 1) {
    const spares = nodes
      .flatMap(({ isManager, hostname }) => (isManager ? [] : hostname))
      .slice(0, 2)
      .join(' ');
    const text =
      'the cluster has only one manager: while it is down, services cannot be changed and no task can move to another node';
    found.push(
      nodes.length < 3
        ? ok('quorum', text)
        : warning('quorum', text, `promote two more nodes with "shoal node promote ${spares}"`),
    );
  } else if (spare > 0) {
    found.push(
      ok(
        'quorum',
        `${managers.length} managers: the cluster can tolerate the failure of ${spare} more`,
      ),
    );
  }
  found.push(
    consistencyFinding(
      nodes,
      'version',
      ({ version }) => version,
      'upgrade the older nodes, one at a time',
    ),
    consistencyFinding(
      nodes,
      'mtu',
      ({ overlayMtu }) => String(overlayMtu),
      'set the same MTU on the interfaces that connect the hosts; until then, all nodes use the smallest MTU',
    ),
  );
  return found;
}

/** Returns a finding about a value that should be the same on all nodes. */
function consistencyFinding(
  nodes: readonly ClusterNode[],
  check: string,
  read: (node: ClusterNode) => string,
  remedy: string,
): Finding {
  const byValue = Map.groupBy(nodes, read);
  const [only = ''] = byValue.keys();
  if (byValue.size <= 1) return ok(check, `${only} on all nodes`);
  const groups = [...byValue].map(
    ([value, some]) => `${value} on ${some.map(({ hostname }) => hostname).join(', ')}`,
  );
  return warning(check, groups.join('; '), remedy);
}

function isBefore(version: string, oldest: readonly number[]): boolean {
  const parts = (/^\d+(\.\d+)*/.exec(version)?.[0] ?? '').split('.').map(Number);
  for (const [index, minimum] of oldest.entries()) {
    const part = parts[index] ?? 0;
    if (part !== minimum) return part < minimum;
  }
  return false;
}
