import type { FindingJson } from '../../../../shared/docker/api/extensions.ts';
import type { ProblemJson } from '../../../../shared/docker/api/problems.ts';
import { messageOf } from '../../../../shared/errors.ts';
import { certificateAdvice } from '../../doctor/advice.ts';
import { diskPressureFindings } from '../../doctor/disk-pressure.ts';
import { problem, warning } from '../../doctor/finding.ts';
import { byLevel, findings } from '../../doctor/findings.ts';
import { problemFindings } from '../../doctor/problem-findings.ts';
import type { Finding } from '../../doctor/types.ts';
import { type Call, isTrue, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { problemsJson } from '../json/problems.ts';
import type { ControlClient } from '../types.ts';
import { withDeadline } from './common.ts';

type Deps = Pick<EngineDeps, 'access' | 'clock' | 'disk' | 'examine' | 'membership'>;
type OfCluster = Readonly<{ problems?: readonly ProblemJson[]; others: readonly Finding[] }>;

const TIMEOUT_MS = 20_000;
/** Longer than a manager waits for a leader, so that the list of problems can report a missing quorum. */
const CLUSTER_TIMEOUT_MS = 10_000;

/** A manager without a quorum is reachable, so a worker's other checks do not notice it. */
const NO_SESSION = problem(
  'quorum',
  'this node has no session with a manager, so the state of the cluster is unknown',
  'run "shoal status" on this node for its own tasks, and on a manager to check the quorum',
);

/** Route for `shoal doctor`. Docker has no equivalent. */
export function doctorRoutes(deps: Deps): Route[] {
  return [['GET /doctor', (call) => diagnose(deps, call)]];
}

async function diagnose(deps: Deps, call: Call): Promise<Reply> {
  const { clock, disk, examine, membership } = deps;
  const [check, { problems, others }] = await Promise.all([
    withDeadline(clock, TIMEOUT_MS, call.signal, examine),
    readCluster(deps, call),
  ]);
  const ofHost = [...diskPressureFindings(disk.check()), ...findings(check)];
  const options = {
    nodeId: membership.localStatus().nodeId,
    ofHost,
    includesAll: isTrue(call.query.get('all')),
  };
  const found = [...ofHost, ...(problems ? problemFindings(problems, options) : []), ...others];
  return json({ Findings: found.sort(byLevel).map(findingJson) });
}

/** Reads the managers' list of problems, and the advice. A worker has no access to either. */
async function readCluster(deps: Deps, { caller, signal, query }: Call): Promise<OfCluster> {
  const { access, clock, membership } = deps;
  const control = access.controlIfManager(caller);
  if (control === undefined) {
    const isLeaderless = isTrue(query.get('all')) && membership.observer()?.isLeaderless;
    return { others: isLeaderless ? [NO_SESSION] : [] };
  }
  try {
    return await withDeadline(clock, CLUSTER_TIMEOUT_MS, signal, async (limited) => {
      const { Current, Problems } = problemsJson(await control.problems(limited), clock.now());
      return { problems: Problems, others: Current ? await readAdvice(control, limited) : [] };
    });
  } catch (error) {
    signal.throwIfAborted();
    const text = `the problems of the cluster are unknown: ${messageOf(error)}`;
    return { others: [warning('cluster', text, 'make sure that the manager is running')] };
  }
}

async function readAdvice(control: ControlClient, signal: AbortSignal): Promise<Finding[]> {
  return certificateAdvice(await control.certificates(signal));
}

function findingJson({ check, level, text, remedy, address }: Finding): FindingJson {
  return {
    Check: check,
    Level: level,
    Text: text,
    Remedy: remedy,
    ...(address && { Address: address }),
  };
}
