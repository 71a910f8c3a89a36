import { messageOf } from '../../../../shared/errors.ts';
import { certificateFindings } from '../../doctor/certificate-findings.ts';
import { diskPressureFindings } from '../../doctor/disk-pressure.ts';
import { warning } from '../../doctor/finding.ts';
import { findings } from '../../doctor/findings.ts';
import { locationFindings } from '../../doctor/location-findings.ts';
import type { Finding } from '../../doctor/types.ts';
import { volumeFindings } from '../../doctor/volume-findings.ts';
import { json } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { volumeLocationJson } from '../json/volume-location.ts';
import type { ControlClient } from '../types.ts';
import { withDeadline } from './common.ts';

type Deps = Pick<EngineDeps, 'access' | 'clock' | 'disk' | 'examine' | 'volumeOverview'>;

const TIMEOUT_MS = 20_000;
const CLUSTER_TIMEOUT_MS = 5_000;

/** Route for `shoal doctor`. Docker has no equivalent. */
export function doctorRoutes({ access, clock, examine, disk, volumeOverview }: Deps): Route[] {
  return [
    [
      'GET /doctor',
      async (call) => {
        const { caller, signal } = call;
        const cluster = { control: access.controlIfManager(caller), clock, signal };
        const [check, ...ofCluster] = await Promise.all([
          withDeadline(clock, TIMEOUT_MS, signal, examine),
          checkCluster(cluster, ['https', 'the certificates'], async (control, limited) =>
            certificateFindings(await control.certificates(limited), clock.now()),
          ),
          checkCluster(
            cluster,
            ['data', 'the nodes of local volumes'],
            async (control, limited) => {
              const { locations } = await control.listVolumeLocations(
                { volume: '', nodeId: '' },
                limited,
              );
              return locationFindings(locations.map(volumeLocationJson));
            },
          ),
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

/** Runs a check of the cluster's state. Returns no findings on a worker, which has no access to that state. */
async function checkCluster(
  {
    control,
    clock,
    signal,
  }: Readonly<{ control: ControlClient | undefined; clock: Deps['clock']; signal: AbortSignal }>,
  [check, subject]: readonly [check: string, subject: string],
  read: (control: ControlClient, signal: AbortSignal) => Promise<Finding[]>,
): Promise<Finding[]> {
  if (control === undefined) return [];
  try {
    return await withDeadline(clock, CLUSTER_TIMEOUT_MS, signal, (limited) =>
      read(control, limited),
    );
  } catch (error) {
    signal.throwIfAborted();
    const text = `cannot read ${subject}: ${messageOf(error)}`;
    return [warning(check, text, 'make sure that the cluster has a leader')];
  }
}
