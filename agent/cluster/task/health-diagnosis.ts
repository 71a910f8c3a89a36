// Finds out why the health check of a new task fails, so that a deployment can distinguish a mistake from a slow start.
import { nsToMs } from '../../../shared/docker/units.ts';
import type { Healthcheck } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Diagnosis } from '../../../shared/reasons/codes.ts';
import { httpStatusOf, isOutsideError } from '../../../shared/reasons/outside.ts';
import { portsText, tcpPorts } from './port-watch.ts';

/** How long a finding must last before it is reported without an error, and before it counts as certain. */
export const EVIDENCE_MS = { reported: 5_000, certain: 60_000 };
/** A server that is still starting responds with 5xx, and some respond with 401 until they have loaded their users. */
const WRONG_PATH = [404, 405];

/** Limits the time for which the patterns run. */
const MAX_COMMAND_CHARS = 2_000;
const LOCAL_HOST = String.raw`(?:localhost|127\.0\.0\.1|0\.0\.0\.0|\[::1\])`;
const URL_PATH = new RegExp(String.raw`(//${LOCAL_HOST})/\S*`, 'g');
const PORT_FORMS = [
  new RegExp(String.raw`${LOCAL_HOST}(?:[:/]|['"]?,? +)(\d{2,5})\b`, 'g'),
  // MySQL's password follows -p without a space.
  /(?:\s-[pP] |\s--port[ =])(\d{2,5})(?=\s|$)/g,
];
const DEFAULT_PORT = new RegExp(
  String.raw`\b(?:(https?)://|(?:curl|wget)\b[^|&;]*\s)${LOCAL_HOST}(?=[/\s'"]|$)`,
);

/** A failed probe, and the ports on which the process listened after it. */
export type FailedProbe = Readonly<{
  output: string;
  /** The time since the check has begun. */
  ranMs: number;
  /** Whether the check has used up its start period and its retries. */
  isUnhealthy: boolean;
  reachable: ReadonlySet<string>;
  loopback: ReadonlySet<string>;
  /** The routed or published ports, or else those that the image exposes. */
  servicePorts: ReadonlySet<string>;
}>;

/** The observations from a task's failed probes so far. */
export type Evidence = Readonly<{
  finding: Diagnosis;
  /** The `ranMs` of the first of the probes in a row that had this finding. */
  sinceMs: number;
  /** Absent after a single probe, because the process may have opened its port just after that probe. */
  diagnosis: Diagnosis | undefined;
  /** Whether the diagnosis has lasted long enough to be worth a status of its own. */
  isDue: boolean;
  /** The `ranMs` of the first of the probes in a row after which the process listened on a TCP port. */
  listeningSinceMs: number | undefined;
  /** Whether the process has listened for so long that its check may be waiting for connections from its peers. */
  listensUnhealthy: boolean;
}>;

/** Returns the local TCP ports that the command of a health check connects to, as far as the command names them. */
export function checkedPorts(test: readonly string[]): number[] {
  const command = test.slice(1).join(' ').slice(0, MAX_COMMAND_CHARS);
  const withoutPaths = command.replace(URL_PATH, '$1');
  const named = PORT_FORMS.flatMap((form) =>
    [...withoutPaths.matchAll(form)].map(([, port]) => Number(port)),
  );
  const implied = DEFAULT_PORT.exec(command);
  return named.length > 0 || implied === null ? named : [implied[1] === 'https' ? 443 : 80];
}

/** Adds a failed probe to the evidence. */
export function withProbe(
  before: Evidence | undefined,
  probe: FailedProbe,
  check: Pick<Healthcheck, 'test' | 'startPeriodNs'>,
): Evidence {
  const { finding, isConclusive } = findingOf(probe, check.test);
  const isRepeated = before?.finding.code === finding.code;
  const sinceMs = isRepeated ? before.sinceMs : probe.ranMs;
  const countedMs = probe.ranMs - Math.max(sinceMs, nsToMs(check.startPeriodNs));
  const isCertain = isConclusive && probe.isUnhealthy && countedMs >= EVIDENCE_MS.certain;
  const listeningSinceMs =
    tcpPorts(probe.reachable).length > 0 ? (before?.listeningSinceMs ?? probe.ranMs) : undefined;
  return {
    finding,
    sinceMs,
    diagnosis: isRepeated ? { ...finding, ...(isCertain && { isCertain }) } : undefined,
    isDue: probe.ranMs - sinceMs >= EVIDENCE_MS.reported,
    listeningSinceMs,
    listensUnhealthy: probe.ranMs - (listeningSinceMs ?? probe.ranMs) >= EVIDENCE_MS.reported,
  };
}

function findingOf(
  { output, reachable, loopback, servicePorts }: FailedProbe,
  test: readonly string[],
): Readonly<{ finding: Diagnosis; isConclusive: boolean }> {
  const status = httpStatusOf(output);
  if (status !== undefined && status < 500)
    return {
      finding: { code: 'check-rejected', status },
      isConclusive: WRONG_PATH.includes(status),
    };
  const [open, local] = [tcpPorts(reachable), tcpPorts(loopback)];
  const ports = checkedPorts(test);
  const port = ports.find((one) => !open.includes(one) && !local.includes(one));
  if (port !== undefined && open.length > 0) {
    // Elasticsearch, RabbitMQ and others open the port for their peers long before the one for their clients.
    const isConclusive =
      !servicePorts.has(`${port}/tcp`) && open.some((one) => servicePorts.has(`${one}/tcp`));
    return { finding: { code: 'check-port-closed', port, open: portsText(open) }, isConclusive };
  }
  const [first] = ports;
  const isRefused = port === undefined && isOutsideError('connection-refused', output);
  if (isRefused && first !== undefined && /\blocalhost\b/.test(test.join(' ')))
    // The refused connection can also be one that the server has made, and reports in its response.
    return { finding: { code: 'check-refused', port: first }, isConclusive: false };
  return { finding: { code: 'check-fails' }, isConclusive: false };
}
