import { messageOf } from '../../../../shared/errors.ts';
import { certificateFindings } from '../../doctor/certificate-findings.ts';
import { diskPressureFindings } from '../../doctor/disk-pressure.ts';
import { warning } from '../../doctor/finding.ts';
import { findings } from '../../doctor/findings.ts';
import type { Finding } from '../../doctor/types.ts';
import { volumeFindings } from '../../doctor/volume-findings.ts';
import { json } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import type { ControlClient } from '../types.ts';
import { withDeadline } from './common.ts';

type Deps = Pick<EngineDeps, 'access' | 'clock' | 'disk' | 'examine' | 'volumeOverview'>;

const TIMEOUT_MS = 20_000;
const CERTIFICATES_TIMEOUT_MS = 5_000;

/** Route for `shoal doctor`. Docker has no equivalent. */
export function doctorRoutes({ access, clock, examine, disk, volumeOverview }: Deps): Route[] {
  return [
    [
      'GET /doctor',
      async (call) => {
        const { caller, signal } = call;
        const [check, ...ofCluster] = await Promise.all([
          withDeadline(clock, TIMEOUT_MS, signal, examine),
          checkCertificates(access.controlIfManager(caller), clock, signal),
          volumeOverview(call, true).then(volumeFindings, (error: unknown) => [
            warning(
              'volumes',
              `cannot read the volumes: ${messageOf(error)}`,
              'make sure that the manager is running',
            ),
          ]),
        ]);
        return json({
          Findings: [
            ...diskPressureFindings(disk.check()),
            ...findings(check, ofCluster.flat()),
          ].map(({ check, level, text, remedy }) => ({
            Check: check,
            Level: level,
            Text: text,
            Remedy: remedy,
          })),
        });
      },
    ],
  ];
}

/** Returns no findings on a worker, which has no access to the cluster's state. */
async function checkCertificates(
  control: ControlClient | undefined,
  clock: Deps['clock'],
  signal: AbortSignal,
): Promise<Finding[]> {
  if (control === undefined) return [];
  try {
    const listed = await withDeadline(clock, CERTIFICATES_TIMEOUT_MS, signal, control.certificates);
    return certificateFindings(listed, clock.now());
  } catch (error) {
    signal.throwIfAborted();
    return [
      warning(
        'https',
        `cannot read the certificates: ${messageOf(error)}`,
        'make sure that the cluster has a leader',
      ),
    ];
  }
}
